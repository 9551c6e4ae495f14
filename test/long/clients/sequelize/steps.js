// Models, associations, transactions, and migrations of tables with rows.
const assert = require('assert');
const { Sequelize, DataTypes: T } = require('sequelize');
const { run } = require('../run_steps');

const db = new Sequelize({ dialect: 'postgres', host: process.env.PGHOST, port: process.env.PGPORT, logging: false });
const schema = db.getQueryInterface();
const User = db.define('user', { email: { type: T.STRING, unique: true }, role: T.ENUM('a', 'b'), visits: { type: T.INTEGER, defaultValue: 0 } }, { paranoid: true });
const Team = db.define('team', { name: T.STRING, data: T.JSONB }, { version: true });
const Log = db.define('log', { line: T.TEXT });
Log.removeAttribute('id');
Team.belongsToMany(User, { through: 'membership' });
Team.belongsTo(User, { as: 'owner' });
User.belongsTo(Team, { as: 'favourite' });
const times = (n, f) => Promise.all([...Array(n).keys()].map(f));

// Without settings, a transaction block that loses to another member gets 40001, and the manual
// says to retry it.
const retried = (work) => work().catch((error) =>
	process.env.DEFAULTS && process.env.DEAL && error.parent?.code === '40001'
		? retried(work)
		: Promise.reject(error));

run({
	'sync with cyclic foreign keys': () => db.sync(),
	'ids': async () => assert.deepEqual((await User.bulkCreate([{ email: 'a' }, { email: 'b' }, { email: 'c' }])).map((u) => u.id), [1, 2, 3]),
	'many to many': async () => { const team = await Team.create({ ownerId: 1 }); await team.setUsers([1, 2]); await team.setUsers([2, 3]); assert.equal(await team.countUsers(), 2); },
	'upsert': async () => assert.equal((await User.upsert({ email: 'a', role: 'b' }))[0].id, 1),
	// creates and drops a function in pg_temp
	'findOrCreate side by side': async () => assert.equal(
		(await times(5, () => retried(() => User.findOrCreate({ where: { email: 'd' } }))))
			.filter((r) => r[1]).length, 1),
	'increments side by side': async () => { await times(20, () => User.increment('visits', { where: { id: 1 } })); assert.equal((await User.findByPk(1)).visits, 20); },
	'unique violation': () => assert.rejects(User.create({ email: 'a' }), { name: 'SequelizeUniqueConstraintError' }),
	'foreign key violation': () => assert.rejects(Team.create({ ownerId: 99 }), { name: 'SequelizeForeignKeyConstraintError' }),
	'optimistic lock': async () => { const [a, b] = await times(2, () => Team.findByPk(1)); await a.update({ name: 'a' }); await assert.rejects(b.update({ name: 'b' }), { name: 'SequelizeOptimisticLockError' }); },
	'savepoint': async () => {
		await db.transaction({ isolationLevel: 'SERIALIZABLE' }, async (outer) => {
			await Log.bulkCreate([{ line: 'x' }, { line: 'x' }], { transaction: outer });
			await assert.rejects(db.transaction({ transaction: outer }, async (transaction) => { await Log.create({ line: 'y' }, { transaction }); throw new Error('no'); }));
		});
		assert.equal(await Log.count(), 2);
	},
	'table without a key': async () => assert.deepEqual(await Log.update({ line: 'z' }, { where: { line: 'x' } }), [2]),
	'skip locked': () => db.transaction(async (transaction) => {
		await User.findByPk(1, { lock: true, transaction });
		assert.equal((await User.findOne({ order: ['id'], lock: true, skipLocked: true })).id, 2);
	}),
	'migration': () => db.transaction(async (transaction) => {
		await schema.addColumn('users', 'token', { type: T.UUID, allowNull: false, defaultValue: db.fn('gen_random_uuid') }, { transaction });
		await schema.changeColumn('teams', 'name', { type: T.TEXT, allowNull: false }, { transaction });
		await schema.addColumn('logs', 'n', { type: T.INTEGER, autoIncrement: true, primaryKey: true }, { transaction });
	}),
	'unique index concurrently': () => schema.addIndex('users', ['token'], { unique: true, concurrently: true }),
	'sync with alter': () => db.sync({ alter: true }),
	'truncate': async () => { await User.truncate({ cascade: true, restartIdentity: true, force: true }); assert.equal((await User.create()).id, 1); },
	'sync with force': async () => { await db.sync({ force: true }); assert.equal((await User.create()).id, 1); },
});
