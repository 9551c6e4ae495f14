// run_steps.js - runs named steps one after the other, and reports as driver.sh says.
const { setTimeout: sleep } = require('timers/promises');

exports.run = async (steps) => {
	for (const [name, step] of Object.entries(steps)) {
		try {
			await Promise.race([step(), sleep(120000).then(() => { throw new Error('timed out'); })]);
			console.log(`ok ${name}`);
		} catch (e) {
			console.log(`not ok ${name} # ${e.code ?? ''} ${String(e.message).replace(/\s+/g, ' ')} ${e.detail ?? ''}`);
		}
	}
	process.exit(0);
};

exports.until = async (condition) => {
	while (!await condition())
		await sleep(50);
};

// Connections to each member, set as doc/using/applications.md says for work on all of them.
exports.members = process.env.CLIENT_PORTS.split(' ').map((port) => ({
	port: Number(port),
	options: '-c quorum.row_locks=cluster -c quorum.read_consistency=strong',
}));
