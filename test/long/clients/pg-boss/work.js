// Each job can be fetched as soon as it is sent.
const assert = require('assert');
const PgBoss = require('pg-boss');
const { keepWorking, failed } = require('../run_steps');

const boss = new PgBoss({ supervise: false, schedule: false }).on('error', failed);

keepWorking(async () => { await boss.start(); await boss.createQueue('work'); }, async (n) => {
	const id = await boss.send('work', { n });
	const ids = (await boss.fetch('work', { batchSize: 100 })).map((job) => job.id);
	// fetch() hides errors, but complete() refuses an empty list
	await boss.complete('work', ids).catch((e) => { throw new Error(e.message); });
	assert.ok(ids.includes(id));
});
