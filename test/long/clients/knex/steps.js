// What an application with knex does: migrations, inserts that return ids, transactions.
const assert = require('assert');
const { run, until, members } = require('../run_steps');
const knex = require('knex')({ client: 'pg', connection: { port: process.env.PGPORT }, pool: { min: 0, max: 5 } });
const migrations = {
	getMigrations: async () => ['1', '2', '3'],
	getMigrationName: (name) => name,
	getMigration: async (name) => ({
		1: {
			up: async (k) => {
				await k.schema.createTable('users', (t) => { t.increments(); t.string('email').unique().notNullable(); t.timestamps(true, true); });
				await k.schema.createTable('tags', (t) => { t.bigIncrements(); t.string('name'); });
				await k.schema.createTable('user_tags', (t) => { t.integer('user_id').references('users.id').onDelete('CASCADE'); t.bigInteger('tag_id').references('tags.id'); });
			},
			down: (k) => k.schema.dropTable('user_tags').dropTable('tags').dropTable('users'),
		},
		2: {
			up: async (k) => { await k('users').insert([{ email: 'a' }, { email: 'b' }]); await k.schema.alterTable('users', (t) => { t.uuid('token').defaultTo(k.raw('gen_random_uuid()')); t.jsonb('data'); t.index('token'); }); },
			down: (k) => k.schema.alterTable('users', (t) => { t.dropColumn('token'); t.dropColumn('data'); }),
		},
		3: {
			up: (k) => k.schema.alterTable('users', (t) => { t.renameColumn('data', 'details'); t.string('email', 500).notNullable().alter(); }),
			down: (k) => k.schema.alterTable('users', (t) => { t.renameColumn('details', 'data'); }),
		},
	})[name],
};

run({
	'migrate': () => knex.migrate.latest({ migrationSource: migrations }),
	'roll back': () => knex.migrate.rollback({ migrationSource: migrations }, true),
	'migrate again': () => knex.migrate.latest({ migrationSource: migrations }),
	'ids': async () => assert.deepEqual(await knex('users').insert([{ email: 'c' }, { email: 'd' }]).returning('id'), [{ id: 3 }, { id: 4 }]),
	'upsert': async () => assert.equal((await knex('users').insert({ email: 'a', details: '{"n":1}' }).onConflict('email').merge().returning('id'))[0].id, 1),
	'join table without a key': async () => {
		const [{ id }] = await knex('tags').insert({ name: 'x' }).returning('id');
		await knex('user_tags').insert([{ user_id: 1, tag_id: id }, { user_id: 2, tag_id: id }]);
		assert.equal(await knex('user_tags').where({ user_id: 1 }).del(), 1);
	},
	'transaction': () => knex.transaction(async (t) => { await t('users').where({ id: 1 }).forUpdate(); await t('users').where({ id: 1 }).update({ email: 'aa' }); }),
	'rolled back': async () => {
		await assert.rejects(knex.transaction(async (t) => { await t('users').insert({ email: 'e' }); throw new Error('no'); }));
		assert.equal((await knex('users').where({ email: 'e' })).length, 0);
	},
	'unique violation': () => assert.rejects(knex('users').insert({ email: 'b' }), { code: '23505' }),
	'side by side': async () => assert.equal(new Set((await Promise.all([...Array(20).keys()].map((n) => knex('users').insert({ email: `n${n}` }).returning('id')))).map((r) => r[0].id)).size, 20),
	'truncate': async () => { await knex.raw('TRUNCATE users RESTART IDENTITY CASCADE'); assert.deepEqual(await knex('users').insert({ email: 'a' }).returning('id'), [{ id: 1 }]); },
	'primary key added and swapped': async () => {
		await knex.schema.createTable('codes', (t) => { t.string('a').primary(); t.string('b'); });
		await knex('codes').insert({ a: 'a', b: 'b' });
		await knex.schema.alterTable('codes', (t) => { t.dropPrimary(); t.primary('b'); });
		assert.equal(await knex('codes').update({ a: 'c' }), 1);
	},
	'materialized view': async () => {
		await knex.schema.createMaterializedView('emails', (v) => v.as(knex('users').select('email')));
		await knex.batchInsert('users', [...Array(99).keys()].map((email) => ({ email })), 10);
		await knex.schema.refreshMaterializedView('emails');
		assert.equal((await knex('emails')).length, 100);
	},
	'forUpdate on all members': async () => {
		await knex('tags').update({ name: 0 });
		await Promise.all(members.map(async (connection) => {
			const k = require('knex')({ client: 'pg', connection });
			for (let i = 0; i < 20; i++)
				await k.transaction(async (t) => t('tags').update({ name: Number((await t('tags').forUpdate())[0].name) + 1 }));
		}));
		await until(async () => (await knex('tags'))[0].name === '60');
	},
});
