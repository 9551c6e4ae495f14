// run_steps.js - runs named steps, or pieces of work, and reports as driver.sh says.
const { existsSync } = require('fs');
const { setTimeout: sleep } = require('timers/promises');

const reason = (e) => `${e.code ?? ''} ${String(e.message).replace(/\s+/g, ' ')} ${e.detail ?? ''}`;

exports.run = async (steps) => {
	for (const [name, step] of Object.entries(steps)) {
		try {
			await Promise.race([step(), sleep(120000).then(() => { throw new Error('timed out'); })]);
			console.log(`ok ${name}`);
		} catch (e) {
			console.log(`not ok ${name} # ${reason(e)}`);
		}
	}
	process.exit(0);
};

exports.failed = (e) => console.log(`${e.code === 'ERR_ASSERTION' ? 'wrong' : 'failed'} ${reason(e)}`);

exports.keepWorking = async (setUp, work) => {
	await setUp();
	for (let n = 1; !existsSync('stop'); n++) {
		await work(n).then(() => console.log(`done ${n}`), exports.failed);
		await sleep(300);
	}
	process.exit(0);
};

exports.until = async (condition) => {
	while (!await condition())
		await sleep(50);
};

// Connections to each member, with settings for work on all of them, unless the run has none.
exports.members = process.env.CLIENT_PORTS.split(' ').map((port) => ({
	port: Number(port),
	options: process.env.WRITERS === 'one' || process.env.DEFAULTS
		? undefined
		: '-c quorum.row_locks=cluster -c quorum.read_consistency=strong',
}));
