# Graphile Worker. Its npm package has no tests, so the steps are ours.
install_client()
{
	need_modules graphile-worker@0.16
}

run_client()
{
	node "$here/steps.js"
}

keep_working()
{
	node "$here/work.js"
}
