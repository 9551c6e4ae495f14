# pg-boss. Its npm package has no tests, so the steps are ours.
install_client()
{
	need_modules pg-boss@10
}

run_client()
{
	node "$here/steps.js"
}
