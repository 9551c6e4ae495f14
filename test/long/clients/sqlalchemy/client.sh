# The suites that SQLAlchemy and Alembic ship for testing a database.
install_client()
{
	require_packages python3-psycopg2 python3-sqlalchemy python3-alembic python3-pytest
}

run_client()
{
	cp "$here"/*.py "$here/setup.cfg" .
	echo 'from sqlalchemy.testing.suite import *' >test_sqlalchemy.py
	echo 'from alembic.testing.suite import *' >test_alembic.py
	sql -c 'CREATE SCHEMA test_schema' -c 'CREATE SCHEMA test_schema_2'
	# 1: some tests failed
	/usr/bin/python3 -m pytest -q --tb=short -p no:cacheprovider -p report ${TESTS:-} || [ $? = 1 ]
}

keep_working()
{
	/usr/bin/python3 "$here/work.py"
}
