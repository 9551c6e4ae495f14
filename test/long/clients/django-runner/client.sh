# shellcheck disable=SC2154 # driver.sh sets $cache and $here
# The project of Django's tutorial, whose test runner creates, copies and drops its databases.
install_client()
{
	require_packages python3-django python3-psycopg2 python3-tblib
}

manage()
{
	/usr/bin/python3 manage.py "$@"
}

new_project()
{
	/usr/bin/python3 -m django startproject mysite .
	manage startapp polls
	cp "$here"/{models,tests}.py polls
	printf '%s\n' 'INSTALLED_APPS += ["polls"]' \
		'DATABASES = {"default": {"ENGINE": "django.db.backends.postgresql", "NAME": "mysite", "USER": "mysite", "PASSWORD": "secret"}}' >>mysite/settings.py
}

databases_are()
{
	returns "$1" "SELECT string_agg(datname, ' ' ORDER BY datname) FROM pg_database WHERE datname LIKE '%mysite%'"
}

# says PATTERN COMMAND...
says()
{
	"${@:2}" >output 2>&1 || { cat output; return 1; }
	grep "$1" output
}

follow_guide()
{
	step 'a role' sql -c "CREATE USER mysite CREATEDB PASSWORD 'secret'" -c "ALTER ROLE mysite SET timezone TO 'UTC'"
	step 'its database' createdb --owner mysite mysite
	new_project
	step 'makemigrations' manage makemigrations polls
	step 'migrate' manage migrate
	step 'createsuperuser' manage createsuperuser --noinput --username kim --email kim@example.org
	step 'test' says 'Ran 4 tests' manage test
	step 'its database is gone' databases_are mysite
	step 'test --keepdb' says 'Preserving test database' manage test --keepdb

	outage kill
	step 'the user is there' returns kim 'SELECT username FROM auth_user' -d mysite
	step 'no migration is missing' manage migrate --check
	step 'the kept database needs no migration' says 'No migrations to apply' manage test --keepdb --verbosity 2

	outage move
	step 'the kept database is replaced' says 'Destroying old test database' manage test --noinput
	step 'test --parallel' says 'Cloning test database' manage test --parallel 2
	step 'the copies are gone' databases_are mysite
}
