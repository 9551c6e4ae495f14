# pg_cron: jobs are scheduled and removed on any member. cluster.pl and one_writer.pl have the job that runs once.
install_client()
{
	require_packages postgresql-15-cron
}

server_settings()
{
	echo "shared_preload_libraries = '$1pg_cron'"
	echo "cron.host = '$PGHOST'"
	[ "${WRITERS:-}" = one ] || echo "cron.use_background_workers = on"
}

run_client()
{
	local ports

	read -ra ports <<<"$CLIENT_PORTS"
	with_several_writers read_consistency=strong
	step 'create extension' sql -c 'CREATE EXTENSION pg_cron'
	step 'schedule' sql -c "SELECT cron.schedule('nightly', '0 3 1 1 *', 'SELECT 1')"
	step 'unschedule' sql -p "${ports[1]}" -c "SELECT cron.unschedule('nightly')"
	step 'it is gone' returns 0 'SELECT count(*) FROM cron.job'
	step 'schedule that name again' sql -p "${ports[2]}" -c "SELECT cron.schedule('nightly', '0 4 1 1 *', 'SELECT 2')"
	step 'replace it in a migration' sql -1 -c "SELECT cron.unschedule('nightly')" -c 'CREATE TABLE report (id int)' \
		-c "SELECT cron.schedule('nightly', '0 5 1 1 *', 'SELECT 3')"
	step 'alter_job' sql -p "${ports[1]}" -c 'SELECT cron.alter_job(jobid, active => false) FROM cron.job'
	step 'one job is left' returns 'SELECT 3|f' 'SELECT command, active FROM cron.job'
}
