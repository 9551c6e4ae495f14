// read.js SLOT PLUGIN - prints what pg-logical-replication delivers, and connects again after an
// error.
const { setTimeout: sleep } = require('timers/promises');
const { LogicalReplicationService, PgoutputPlugin, Wal2JsonPlugin } =
	require('pg-logical-replication');

const [slot, pluginName] = process.argv.slice(2);

(async () => {
	for (;; await sleep(500)) {
		const service = new LogicalReplicationService({});
		const plugin = pluginName === 'pgoutput'
			? new PgoutputPlugin({ protoVersion: 1, publicationNames: ['p'] })
			: new Wal2JsonPlugin();

		service.on('data', (lsn, message) =>
			console.log(lsn, JSON.stringify(message.new ?? message.change ?? null)));
		await new Promise((resolve) => {
			service.on('error', resolve);
			service.subscribe(plugin, slot).then(resolve, resolve);
		}).then((reason) => console.error(String(reason)));
		await service.stop().catch(() => {});
	}
})();
