# knex. Its npm package has no tests, so the steps are ours.
install_client()
{
	need_modules knex@3 pg@8
}

run_client()
{
	node "$here/steps.js"
}

keep_working()
{
	node "$here/work.js"
}
