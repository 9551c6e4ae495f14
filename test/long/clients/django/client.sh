# Django's own suite: the parts that depend most on the database. hstore.py is ours.
install_client()
{
	require_packages python3-psycopg2 python3-asgiref python3-sqlparse python3-tz
	need_source python-django
}

run_client()
{
	# Some tests expect a second connection to wait for a row that has had no conflict yet.
	[ -z "${DEAL:-}" ] || with_several_writers row_locks=cluster
	PYTHONPATH+=:$cache/source /usr/bin/python3 "$here/hstore.py"
	# --keepdb: in the database that is replicated
	PYTHONPATH=$cache/source:$here /usr/bin/python3 "$cache/source/tests/runtests.py" \
		--settings=client_settings --keepdb --noinput --parallel=1 ${TESTS:-backends basic bulk_create \
		constraints delete get_or_create indexes introspection many_to_many migrations.test_executor \
		migrations.test_operations postgres_tests schema select_for_update transaction_hooks transactions update}
}

keep_working()
{
	PYTHONPATH+=:$cache/source /usr/bin/python3 "$here/hstore.py" keep_working
}
