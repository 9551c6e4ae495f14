// Sequelize decodes an array of an enum by the OID that it has looked up once.
const assert = require('assert');
const { Sequelize, DataTypes: T } = require('sequelize');
const { keepWorking } = require('../run_steps');

const db = new Sequelize({ dialect: 'postgres', host: process.env.PGHOST, port: process.env.PGPORT, logging: false });
const Work = db.define('work', { n: T.INTEGER, colors: T.ARRAY(T.ENUM('red', 'blue')) }, { freezeTableName: true });

keepWorking(() => db.sync(), async (n) => {
	const { id } = await Work.create({ n, colors: ['red', 'blue'] });
	assert.deepStrictEqual((await Work.findByPk(id))?.colors, ['red', 'blue']);
});
