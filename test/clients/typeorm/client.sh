# TypeORM. Its npm package has no tests, so the steps are ours.
install_client()
{
	need_modules typeorm@0.3 pg@8
}

run_client()
{
	node "$here/steps.js"
}
