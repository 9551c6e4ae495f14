// What the tests of node-postgres cannot know: sessions on different members.
const assert = require('assert');
const { Client } = require('pg');
const { run, until, members } = require('../run_steps');

const clients = members.map((member) => new Client(member));
const [a, b] = clients;
const value = async (client, text) => (await client.query({ text, rowMode: 'array' })).rows[0][0];

run({
	'connect': () => Promise.all(clients.map((client) => client.connect())),
	'a migration under an advisory lock runs once': () => Promise.all(clients.map(async (client) => {
		await client.query('SELECT pg_advisory_lock($1)', [1]);
		if (!await value(client, "SELECT to_regclass('item')"))
			await client.query('CREATE TABLE item (id serial PRIMARY KEY, n int)');
		await client.query('SELECT pg_advisory_unlock($1)', [1]);
	})),
	'ids': async () => {
		for (const [i, client] of clients.entries())
			assert.equal(await value(client, 'INSERT INTO item (n) VALUES (0) RETURNING id'), i + 1);
	},
	'a prepared update of one row': async () => {
		await Promise.all(clients.flatMap((client) => [...Array(20)].map(() => client.query({ name: 'add', text: 'UPDATE item SET n = n + $1 WHERE id = 1', values: [1] }))));
		assert.equal(await value(a, 'SELECT n FROM item WHERE id = 1'), 60);
	},
	'nowait': async () => {
		await a.query('BEGIN; SELECT FROM item FOR UPDATE');
		await assert.rejects(b.query('SELECT FROM item FOR UPDATE NOWAIT'), { code: '55P03' });
		await a.query('COMMIT');
	},
	'deadlock': async () => {
		await Promise.all([a, b].map((client, i) => client.query(`BEGIN; UPDATE item SET n = 0 WHERE id = ${1 + i}`)));
		const codes = await Promise.all([a, b].map((client, i) => client.query(`UPDATE item SET n = 0 WHERE id = ${2 - i}`)
			.then(() => '', (e) => e.code).finally(() => client.query('COMMIT'))));
		assert.deepEqual(codes.sort(), ['', '40P01']);
	},
	'notifications in commit order': async () => {
		const heard = [];
		await a.on('notification', (n) => heard.push(n.payload)).query('LISTEN news');
		for (let i = 0; i < 9; i++)
			await clients[i % 3].query('SELECT pg_notify($1, $2)', ['news', i]);
		await until(() => heard.length === 9);
		assert.equal(heard.join(''), '012345678');
	},
});
