# shellcheck disable=SC2154 # driver.sh sets $cache and $here
# Redmine: all of its migrations, its default data, and then work on issues from each member in turn (steps.rb).
install_client()
{
	need_program redmine
	require_packages ruby-pg
}

export RAILS_ENV=production REDMINE_LANG=en SECRET_KEY_BASE=test SCHEMA=/dev/null BUNDLE_WITHOUT=test

# The package's tree, without its links into /etc and /var.
set_up()
{
	cp -r "$cache/redmine/usr/share/redmine" .
	cd redmine || exit
	rm Gemfile.lock config/database.yml instances
	mkdir -p instances/default/config
	printf 'production:\n  adapter: postgresql\n  database: %s\n' "$PGDATABASE" | tee config/database.yml >instances/default/config/database.yml
	echo 'gem "pg"' >Gemfile.local
	bundle install --local --quiet
}

migrate()
{
	set_up
	step 'migrations' bundle exec rake db:migrate
	step 'default data' bundle exec rake redmine:load_default_data
}

# After migrate, in its folder.
use()
{
	with_several_writers read_consistency=strong
	bundle exec rails runner "$here/steps.rb"
}

run_client()
{
	migrate
	use
}
