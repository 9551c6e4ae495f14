// A job queue: its schema, jobs that are sent, fetched, completed and retried.
const assert = require('assert');
const { run, members } = require('../run_steps');
const PgBoss = require('pg-boss');
const boss = new PgBoss({ supervise: false, schedule: false });
const everywhere = members.map((member) => new PgBoss({ ...member, schema: 'everywhere', supervise: false, schedule: false }));
boss.on('error', (e) => console.log(`not ok in the background # ${e.message}`));

run({
	'start': () => boss.start(),
	'create a queue': () => boss.createQueue('mail', { retryLimit: 2 }),
	'send': async () => assert.ok(await boss.send('mail', { to: 'a' })),
	'insert': () => boss.insert([{ name: 'mail', data: { to: 'b' } }, { name: 'mail', data: { to: 'c' } }]),
	'singleton': async () => { assert.ok(await boss.send('mail', {}, { singletonKey: 'k', singletonSeconds: 60 })); assert.equal(await boss.send('mail', {}, { singletonKey: 'k', singletonSeconds: 60 }), null); },
	'fetch and complete': async () => { const [job] = await boss.fetch('mail'); await boss.complete('mail', job.id); assert.equal((await boss.getJobById('mail', job.id)).state, 'completed'); },
	'fail and retry': async () => { const [job] = await boss.fetch('mail'); await boss.fail('mail', job.id); assert.equal((await boss.getJobById('mail', job.id)).state, 'retry'); },
	'each job once': async () => { const jobs = (await Promise.all([...Array(5)].map(() => boss.fetch('mail')))).flat(); assert.equal(new Set(jobs.map((j) => j.id)).size, jobs.length); },
	'delete a queue': async () => { await boss.createQueue('empty'); await boss.deleteQueue('empty'); },
	'maintain': () => boss.maintain(),
	'dead letter': async () => {
		await boss.createQueue('dead');
		await boss.createQueue('risky', { deadLetter: 'dead', retryLimit: 0 });
		await boss.fail('risky', await boss.send('risky', { n: 1 }));
		assert.deepEqual((await boss.fetch('dead'))[0].data, { n: 1 });
	},
	'publish': async () => { await boss.subscribe('event', 'dead'); await boss.publish('event', {}); assert.equal(await boss.getQueueSize('dead'), 1); },
	'clear': () => boss.clearStorage(),
	'started on all members at once': () => Promise.all(everywhere.map((b) => b.start())),
	'workers on all members: each job once': async () => {
		const begun = [];
		await everywhere[0].createQueue('work');
		await everywhere[1].insert([...Array(60).keys()].map((n) => ({ name: 'work', data: { n } })));
		await Promise.all(everywhere.map(async (b) => {
			for (let job; [job] = await b.fetch('work'), job;) {
				begun.push(job.data.n);
				await b.complete('work', job.id);
			}
		}));
		assert.deepEqual(begun.sort((a, b) => a - b), [...Array(60).keys()]);
	},
});
