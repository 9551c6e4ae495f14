# shellcheck disable=SC2154 # driver.sh sets $cache and $here
# Optuna. Its package has no tests, so the steps are ours.
install_client()
{
	need_conda env optuna=4 psycopg2
}

run_client()
{
	"$cache/env/bin/python" "$here/steps.py"
}

keep_working()
{
	"$cache/env/bin/python" "$here/work.py"
}

stored_work()
{
	sql -c 'SELECT value FROM trial_values ORDER BY trial_id'
}
