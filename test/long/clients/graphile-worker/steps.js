// A job queue that is woken by NOTIFY: its migrations, job keys, retries, workers on all members.
const assert = require('assert');
const worker = require('graphile-worker');
const { Pool } = require('pg');
const { run, until, members } = require('../run_steps');

const logger = new worker.Logger(() => () => {});
const pgPool = new Pool();
const jobs = async () => (await pgPool.query('SELECT * FROM graphile_worker.jobs ORDER BY id')).rows;
const work = (task) => worker.runOnce({ pgPool, logger, concurrency: 3, taskList: { task } });
const numbers = [...Array(60).keys()];
let utils;

run({
	'migrate': async () => { utils = await worker.makeWorkerUtils({ pgPool, logger }); await utils.migrate(); },
	'add a job': async () => assert.equal((await utils.addJob('task', { n: 1 }, { jobKey: 'k' })).id, 1),
	'replace it by its key': async () => assert.equal((await utils.addJob('task', { n: 2 }, { jobKey: 'k' })).revision, 1),
	'fail': async () => { await work(() => { throw new Error('no'); }); await until(async () => (await jobs())[0].last_error === 'no'); },
	'reschedule': async () => assert.equal((await utils.rescheduleJobs([1], { runAt: new Date(0) })).length, 1),
	'complete': async () => { await work(() => {}); await until(async () => (await jobs()).length === 0); },
	'a named queue keeps its order': async () => {
		const begun = [];
		for (const n of [1, 2, 3])
			await utils.addJob('task', { n }, { queueName: 'serial' });
		await until(async () => { await work(({ n }) => { begun.push(n); }); return (await jobs()).length === 0; });
		assert.deepEqual(begun, [1, 2, 3]);
	},
	'cleanup': () => utils.cleanup({ tasks: ['GC_JOB_QUEUES', 'DELETE_PERMAFAILED_JOBS'] }),
	'woken on another member without polling': async () => {
		let listening = false, woken = false;
		const events = new (require('events'))().on('worker:getJob:empty', () => { listening = true; });
		const runner = await worker.run({ pgPool: new Pool(members[1]), logger, events, pollInterval: 3600000, taskList: { wake: () => { woken = true; } } });
		await until(() => listening);
		await until(async () => woken || !await utils.addJob('wake'));
		await runner.stop();
	},
	'workers on all members: each job once': async () => {
		const begun = [];
		for (const member of members)
			await worker.run({ pgPool: new Pool(member), logger, concurrency: 2, taskList: { task: ({ n }) => { begun.push(n); } } });
		for (const n of numbers)
			await utils.addJob('task', { n });
		await until(async () => !(await jobs()).some((job) => job.task_identifier === 'task'));
		assert.deepEqual(begun.sort((a, b) => a - b), numbers);
	},
});
