// Entities that are saved through one pool.
const { DataSource, EntitySchema } = require('typeorm');
const { keepWorking } = require('../run_steps');

const work = new EntitySchema({ name: 'work', columns: { id: { type: 'int', primary: true, generated: true }, n: { type: 'int' } } });
const db = new DataSource({ type: 'postgres', entities: [work], synchronize: true });

keepWorking(() => db.initialize(), (n) => db.manager.save(work, { n }));
