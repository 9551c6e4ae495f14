# Laravel's schema builder. Its own database tests need a package that Debian lacks, so the migrations are ours.
install_client()
{
	require_packages php-cli php-pgsql php-illuminate-database php-doctrine-dbal
}

run_client()
{
	php "$here/migrations.php"
}

keep_working()
{
	php "$here/work.php"
}
