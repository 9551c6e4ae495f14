# PgQ needs one writer, so its steps are in events.pl. cluster.pl shows what several writers say.
install_client()
{
	require_packages postgresql-15-pgq3
}

run_client()
{
	step 'it is available' returns 1 "SELECT count(*) FROM pg_available_extensions WHERE name = 'pgq'"
}
