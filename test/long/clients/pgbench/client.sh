# pgbench: each way to initialize, each protocol. No transaction is retried,
# except by clients that write on all members without settings, which the manual tells to retry.
install_client()
{
	:
}

benchmark()
{
	local tries=1

	[ -z "${DEFAULTS:-}" ] || [ -z "${DEAL:-}" ] || tries=1000
	pgbench -c 4 -t 50 --max-tries=$tries "$@" | grep 'actually processed: 200/200'
}

run_client()
{
	local mode

	step 'init' pgbench -i
	step 'init with range partitions' pgbench -i --partitions=3
	step 'init with hash partitions, on the server' pgbench -i -I dtGvp --partitions=2 --partition-method=hash
	step 'init with foreign keys' pgbench -i --foreign-keys
	for mode in simple extended prepared; do
		step "tpcb, $mode" benchmark -M $mode
	done
	step 'balances' returns t 'SELECT sum(abalance) = (SELECT sum(bbalance) FROM pgbench_branches) FROM pgbench_accounts'
	step 'simple-update' benchmark -b simple-update
}
