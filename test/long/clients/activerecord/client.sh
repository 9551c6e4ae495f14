# ActiveRecord's own suite: the PostgreSQL adapter, migrations, transactions, locking, join tables.
install_client()
{
	require_packages ruby-activerecord ruby-activejob ruby-pg ruby-bcrypt ruby-sqlite3
	need_source rails
}

run_client()
{
	local rails=$cache/source

	# Some tests expect a second connection to wait for a row that has had no conflict yet.
	[ -z "${DEAL:-}" ] || with_several_writers row_locks=cluster
	# This database is not replicated, so its connections are not dealt.
	createdb -p "${CLIENT_PORTS%% *}" other
	cp -r "$rails/activerecord/test" .
	cd test/cases
	ARCONFIG=$here/config.yml ruby -I.. -I"$rails"/active{record,model,support,job}/lib "$here/run.rb" \
		${TESTS:-adapters/postgresql/*_test.rb migration/*_test.rb adapter_test.rb comment_test.rb insert_all_test.rb \
		invertible_migration_test.rb locking_test.rb migration_test.rb migrator_test.rb persistence_test.rb \
		primary_keys_test.rb transaction*_test.rb view_test.rb associations/has_and_belongs_to_many_associations_test.rb}
}

keep_working()
{
	ruby "$here/work.rb"
}
