// Transactions from one pool. They are slow, so that most outages interrupt one.
const { keepWorking } = require('../run_steps');
const knex = require('knex')({ client: 'pg', connection: { port: process.env.PGPORT } });

keepWorking(() => knex.schema.createTable('work', (t) => { t.increments(); t.integer('n'); }), (n) => knex.transaction(async (t) => {
	await t('work').insert({ n });
	await t.raw('SELECT pg_sleep(0.5)');
}));
