// writers.js WORKLOAD ROUNDS PORT... - see ../replay.pl.
const assert = require('assert');
const { Client } = require('pg');

const [workload, rounds, ...ports] = process.argv.slice(2);
const ADD = 'UPDATE counter SET n = n + $1 WHERE id = 1';

const work = {
	statement: async (client) => {
		const name = process.env.POOLED ? undefined : 'add';
		assert.equal((await client.query({ name, text: `${ADD} RETURNING n`, values: [1] })).rows.length, 1);
		return 1;
	},
	batch: async (client) => {
		assert.equal((await client.query([1, 2, 3].map((n) => ADD.replace('$1', n)).join(';'))).length, 3);
		return 6;
	},
	block: async (client) => {
		await client.query('BEGIN');
		const { id } = (await client.query('INSERT INTO entry DEFAULT VALUES RETURNING id')).rows[0];
		await client.query(ADD, [1]);
		assert.equal((await client.query('UPDATE entry SET done = true WHERE id = $1', [id])).rowCount, 1);
		await client.query('COMMIT');
		return 1;
	},
}[workload];

Promise.all([...ports, ...ports].map(async (port) => {
	const client = new Client({ port: Number(port) });
	let added = 0;

	await client.connect();
	for (let i = 0; i < Number(rounds); i++)
		added += await work(client);
	await client.end();
	return added;
})).then((sums) => console.log(sums.reduce((a, b) => a + b)));
