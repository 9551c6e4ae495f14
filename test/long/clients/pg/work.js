// Prepared statements from one pool.
const assert = require('assert');
const { Pool } = require('pg');
const { keepWorking, failed } = require('../run_steps');

const pool = new Pool().on('error', failed);

keepWorking(() => pool.query('CREATE TABLE work (id serial PRIMARY KEY, n int)'), async (n) => {
	await pool.query({ name: 'add', text: 'INSERT INTO work (n) VALUES ($1)', values: [n] });
	assert.equal((await pool.query('SELECT max(n) FROM work')).rows[0].max, n);
});
