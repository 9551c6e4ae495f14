# node-postgres: the tests of its pool, cursors and streams, in versions whose npm packages have them.
install_client()
{
	need_modules pg@8.11.5 pg-pool@3.6.2 pg-cursor@2.1.11 pg-query-stream@3.0.8 mocha@10 bluebird@3 co@4 expect.js@0.3 \
		lodash@4 JSONStream@0.7 concat-stream@1.0 through@2 later-cursor@npm:pg-cursor@2.10.5
	# When a stream fails, pg-cursor 2.1.11 sends Sync twice, and the next query may take the second answer for its own.
	mkdir -p node_modules/pg-query-stream/node_modules
	cp -rT node_modules/later-cursor node_modules/pg-query-stream/node_modules/pg-cursor
}

run_client()
{
	# Not the tests of the pool's timers, which depend on the machine's speed,
	# nor those that need an older Node.js or a package from outside npm.
	"$NODE_PATH/.bin/mocha" --reporter tap --exit --pass-on-failing-test-suite --timeout 60000 \
		--invert --grep 'timeout|emits acquire|only returns rows on first iteration' \
		$(grep -LE "stream-(spec|tester)" "$NODE_PATH"/pg-{pool,cursor,query-stream}/test/*.js)
	node "$here/steps.js"
}

keep_working()
{
	node "$here/work.js"
}
