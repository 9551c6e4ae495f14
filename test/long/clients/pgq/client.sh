# PgQ works on a plain server only; cluster.pl shows how a cluster says so.
install_client()
{
	require_packages postgresql-15-pgq3
}

run_client()
{
	step 'it is available' returns 1 "SELECT count(*) FROM pg_available_extensions WHERE name = 'pgq'"
}
