<?php
// Migrations of an application's first year: each in a transaction, as the migrator runs them, then all again without.
require 'Illuminate/Database/autoload.php';
require 'Doctrine/DBAL/autoload.php';

$capsule = new Illuminate\Database\Capsule\Manager;
$capsule->addConnection(['driver' => 'pgsql', 'database' => getenv('PGDATABASE'), 'schema' => 'public']);
$db = $capsule->getConnection();
$schema = $db->getSchemaBuilder();

function expect($expected, $actual)
{
	if ($expected != $actual)
		throw new Exception("expected $expected, got $actual");
}

$migrations = [
	'migrate:fresh' => fn () => $schema->dropAllTables(),
	'users' => fn () => $schema->create('users', fn ($t) => [$t->id(), $t->string('email')->unique(), $t->rememberToken(), $t->timestamps()]),
	'no key' => fn () => $schema->create('password_resets', fn ($t) => [$t->string('email')->index(), $t->string('token')]),
	'string key' => fn () => $schema->create('sessions', fn ($t) => [$t->string('id')->primary(), $t->foreignId('user_id')->nullable()->index()]),
	'unique index as key' => fn () => $schema->create('cache', fn ($t) => [$t->string('key')->unique(), $t->mediumText('value')]),
	'uuid key' => fn () => $schema->create('notifications', fn ($t) => [$t->uuid('id')->primary(), $t->morphs('notifiable'), $t->json('data')]),
	'pivot' => function () use ($schema) {
		$schema->create('roles', fn ($t) => [$t->smallIncrements('id')->from(100), $t->enum('name', ['admin', 'guest'])]);
		$schema->create('role_user', fn ($t) => [$t->foreignId('role_id')->constrained(),
			$t->foreignId('user_id')->constrained()->cascadeOnDelete(), $t->primary(['role_id', 'user_id'])]);
	},
	'seed' => function () use ($db) {
		expect(100, $db->table('roles')->insertGetId(['name' => 'admin']));
		foreach ([1, 2, 3] as $id) {
			expect($id, $db->table('users')->insertGetId(['email' => "u$id"]));
			$db->table('role_user')->insert(['role_id' => 100, 'user_id' => $id]);
			$db->table('password_resets')->insert(['email' => "u$id", 'token' => 't']);
			$db->table('cache')->upsert(['key' => 'k', 'value' => $id], 'key');
		}
	},
	'computed defaults' => fn () => $schema->table('users', fn ($t) => [$t->timestamp('seen_at')->useCurrent(),
		$t->uuid('uuid')->default($db->raw('gen_random_uuid()'))->unique()]),
	'backfill from a new table' => function () use ($db, $schema) {
		$schema->create('teams', fn ($t) => [$t->id(), $t->foreignId('owner_id')->constrained('users')]);
		$team = $db->table('teams')->insertGetId(['owner_id' => 1]);
		$schema->table('users', fn ($t) => $t->foreignId('team_id')->default($team)->constrained());
	},
	'change a column' => fn () => $schema->table('users', fn ($t) => $t->text('email')->nullable()->change()),
	'rename' => fn () => [$schema->rename('password_resets', 'tokens'), $schema->table('tokens', fn ($t) => $t->renameColumn('token', 'hash'))],
	'a key at last' => fn () => $schema->table('tokens', fn ($t) => $t->primary('email')),
	'swap a key' => fn () => [$schema->table('role_user', fn ($t) => $t->dropPrimary()), $schema->table('role_user', fn ($t) => $t->id())],
	'cascade' => fn () => [$db->table('users')->delete(3), expect(2, $db->table('role_user')->count())],
	'drop a foreign key' => fn () => $schema->table('users', fn ($t) => $t->dropConstrainedForeignId('team_id')),
	'truncate' => fn () => [$db->table('teams')->truncate(), expect(1, $db->table('teams')->insertGetId(['owner_id' => 2]))],
];

foreach (['in a transaction' => [$db, 'transaction'], 'without' => 'call_user_func'] as $how => $run)
	foreach ($migrations as $name => $migration)
		try {
			$run($migration);
			echo "ok $name, $how\n";
		} catch (Exception $e) {
			echo "not ok $name, $how # ", strtr($e->getMessage(), "\n", ' '), "\n";
		}
