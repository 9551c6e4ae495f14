# pg-boss. Its npm package has no tests, so the steps are ours.
install_client()
{
	need_modules pg-boss@10
}

run_client()
{
	node "$here/steps.js"
}

keep_working()
{
	node "$here/work.js"
}

stored_work()
{
	sql -c "SELECT data->>'n' FROM pgboss.job WHERE state = 'completed' ORDER BY created_on"
}
