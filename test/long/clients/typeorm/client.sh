# TypeORM. Its npm package has no tests, so the steps are ours.
install_client()
{
	need_modules typeorm@0.3 pg@8
}

run_client()
{
	[ -z "${DEAL:-}" ] || with_several_writers row_locks=cluster
	node "$here/steps.js"
}

keep_working()
{
	node "$here/work.js"
}
