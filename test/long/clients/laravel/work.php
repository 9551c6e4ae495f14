<?php
// A long-lived process. Laravel reconnects and repeats a statement if it knows the error's text as that of a
// lost connection. It does not recover from one that is lost within a transaction.
require 'Illuminate/Database/autoload.php';

$capsule = new Illuminate\Database\Capsule\Manager;
$capsule->addConnection(['driver' => 'pgsql', 'database' => getenv('PGDATABASE')]);
$db = $capsule->getConnection();
$db->getSchemaBuilder()->create('work', fn ($t) => [$t->id(), $t->integer('n')->unique()]);

for ($n = 1; !file_exists('stop'); $n++) {
	try {
		$db->table('work')->insertOrIgnore(['n' => $n]);
		echo "done $n\n";
	} catch (Exception $e) {
		echo 'failed ', strtr($e->getMessage(), "\n", ' '), "\n";
	}
	usleep(300000);
}
