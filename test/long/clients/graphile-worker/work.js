// A worker that does not poll, and so has to LISTEN again after each outage.
const { EventEmitter, once } = require('events');
const worker = require('graphile-worker');
const { Pool } = require('pg');
const { keepWorking, failed } = require('../run_steps');

const pgPool = new Pool().on('error', failed).on('connect', (client) => client.on('error', failed));
const finished = new EventEmitter();
const task = async ({ n }) => { await pgPool.query('INSERT INTO work (n) VALUES ($1)', [n]); finished.emit(`${n}`); };
let runner;

keepWorking(async () => {
	await pgPool.query('CREATE TABLE work (id serial PRIMARY KEY, n int)');
	runner = await worker.run({ pgPool, logger: new worker.Logger(() => () => {}), concurrency: 11, pollInterval: 3600000, taskList: { task } });
}, (n) => Promise.all([once(finished, `${n}`, { signal: AbortSignal.timeout(5000) }), runner.addJob('task', { n }, { maxAttempts: 1 })]));
