# A new application by Rails' guides, whose role creates and drops its databases.
install_client()
{
	require_packages ruby-rails ruby-pg
}

new_application()
{
	rails new blog --database=postgresql --api --minimal --skip-bundle --skip-git --skip-listen --skip-puma --quiet
	cd blog || exit
	printf 'gem "%s"\n' rails pg >Gemfile
	bundle install --local --quiet
	bin/rails generate scaffold Article title:string:uniq body:text --quiet
	# shellcheck disable=SC2016 # Rails replaces $LABEL by the fixture's name
	sed -i 's/^  title: MyString/  title: Title $LABEL/' test/fixtures/articles.yml
	sed -i 's/title: @article.title/title: "New"/' test/controllers/articles_controller_test.rb
	echo 'Article.create!(title: "Hello")' >db/seeds.rb
}

databases_are()
{
	returns "$1" "SELECT string_agg(datname, ' ' ORDER BY datname) FROM pg_database WHERE datname LIKE 'blog%'"
}

follow_guide()
{
	step 'a role' sql -c "CREATE ROLE blog LOGIN CREATEDB PASSWORD 'secret'"
	export PGUSER=blog PGPASSWORD=secret PARALLEL_WORKERS=2
	new_application
	step 'db:create db:migrate' bin/rails db:create db:migrate db:seed

	outage kill
	step 'the article is there' returns Hello 'SELECT title FROM articles' -d blog_development
	step 'db:create finds its databases' bin/rails db:create
	bin/rails generate migration CreateComments body:text article:references --quiet
	step 'a second migration' bin/rails db:migrate
	step 'back and forth' bin/rails db:migrate:redo
	step 'tests, with a database for each process' bin/rails test

	outage move
	step 'db:reset' bin/rails db:reset
	step 'the seed is there' returns 1 'SELECT count(*) FROM articles' -d blog_development
	sed -i 's/^    config.api_only.*/&\n    config.active_record.schema_format = :sql/' config/application.rb
	step 'structure.sql is dumped' bin/rails db:schema:dump
	step 'db:reset from structure.sql' bin/rails db:reset
	step 'db:drop' env RAILS_ENV=test bin/rails db:drop
	step 'the others are left' databases_are 'blog_development blog_test-0 blog_test-1'
}
