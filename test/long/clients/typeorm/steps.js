// Entities, locks, and the schema changes that the query runner writes, forwards and back.
const assert = require('assert');
const { DataSource, EntitySchema, TableColumn } = require('typeorm');
const { run } = require('../run_steps');

const id = { type: 'int', primary: true, generated: true };
const db = new DataSource({ type: 'postgres', entities: [
	{ name: 'author', columns: { id, name: { type: 'text', unique: true }, mood: { type: 'enum', enum: ['good', 'bad'], default: 'good' }, n: { type: 'int', default: 0 } },
		relations: { best: { type: 'many-to-one', target: 'post', onDelete: 'SET NULL' } } },
	{ name: 'post', columns: { id: { type: 'uuid', primary: true, generated: 'uuid' }, title: { type: 'citext' }, size: { type: 'int', generatedType: 'STORED', asExpression: 'length(title)' } },
		relations: { author: { type: 'many-to-one', target: 'author', onDelete: 'CASCADE' }, tags: { type: 'many-to-many', target: 'tag', joinTable: true, cascade: true } } },
	{ name: 'tag', columns: { id, name: { type: 'text' } } },
].map((entity) => new EntitySchema(entity)) });
const m = db.manager;

// In one transaction, and reverted in another.
async function migrate(up) {
	const runner = db.createQueryRunner();
	await runner.manager.transaction(() => up(runner));
	await runner.manager.transaction(() => runner.executeMemoryDownSql());
	await runner.release();
}

async function change(runner, table, column, changes) {
	const old = (await runner.getTable(table)).findColumnByName(column);
	await runner.changeColumn(table, old, Object.assign(old.clone(), changes));
}

run({
	'connect, creating extensions': () => db.initialize(),
	'synchronize': () => db.synchronize(),
	'ids': async () => assert.deepEqual((await m.save('author', [{ name: 'a' }, { name: 'b' }, { name: 'c' }])).map((a) => a.id), [1, 2, 3]),
	'cascading save': async () => { await m.save('post', { title: 'Hi', author: { id: 2 }, tags: [{ name: 'x' }, { name: 'y' }] }); assert.equal((await m.findOne('post', { where: { title: 'hi' }, relations: ['tags'] })).tags.length, 2); },
	'upsert': async () => assert.deepEqual((await m.upsert('author', { name: 'a', mood: 'bad' }, ['name'])).identifiers, [{ id: 1 }]),
	'pessimistic lock': async () => {
		await Promise.all([...Array(8)].map(() => db.transaction(async (t) => t.update('author', 1, { n: (await t.findOne('author', { where: { id: 1 }, lock: { mode: 'pessimistic_write' } })).n + 1 }))));
		assert.equal((await m.findOneBy('author', { id: 1 })).n, 8);
	},
	'add a column': () => migrate((r) => r.addColumn('author', new TableColumn({ name: 'token', type: 'uuid', default: 'uuid_generate_v4()', isUnique: true }))),
	'change an enum': () => migrate((r) => change(r, 'author', 'mood', { enum: ['good', 'bad', 'ugly'] })),
	'make a column generated': () => migrate((r) => change(r, 'author', 'n', { isGenerated: true, generationStrategy: 'increment' })),
	'rename a table and its sequence, then insert': () => migrate(async (r) => { await r.renameTable('tag', 'label'); await r.query('INSERT INTO label (name) SELECT generate_series(1, 50)'); }),
	'drop a primary key': () => migrate((r) => r.dropPrimaryKey('post_tags_tag')),
	'cascading delete': async () => { await m.delete('author', 2); assert.equal(await m.count('post'), 0); },
	'drop all and synchronize': async () => { await db.synchronize(true); assert.equal((await m.save('author', { name: 'a' })).id, 1); },
	'nothing is left to synchronize': async () => assert.deepEqual((await db.driver.createSchemaBuilder().log()).upQueries, []),
});
