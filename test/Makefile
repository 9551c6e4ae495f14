# The targets that test, measure and demonstrate. The top Makefile includes this file, so run make
# there.
#
# "make help" prints this comment. These ten targets matter most:
#
#	make			build the extension
#	make install		install it for the server of pg_config, or of PG_CONFIG=...
#	make demo		three servers, writes on each, the leader killed
#	make cluster [WRITERS=one]	three servers left running; make cluster-stop ends them
#	make check [FILES=...]	every layer and every feature in five minutes; needs no running server
#	make check-world	every test file on PostgreSQL 15; prints the ten slowest
#	make installcheck	pg_regress against the running server that PGHOST and PGPORT name
#	make lint [FILES=...]	clang-tidy and shellcheck, on the files that are new since 1.0
#	make check-releases
#		clusters of each earlier release, and the last release's manual, on today's build
#	make bench		against one primary with two synchronous standbys
#
# The other targets:
#
#	make check-long		the TAP files that take longest (test/long.list)
#	make reference		write doc/reference from the COMMENTs and settings
#	make demo-asynchronous	writes without a majority, and their merge
#	make check-crash ROUNDS=100	random crash points under load
#	make check-power [ROUNDS=20]	power cuts under load; as root
#	make check-soak [HOURS=3] [MINUTES=n]	steady load; memory, files and tables must not grow
#	make check-take-over	twenty changes of writer, with crashes and a join
#	make check-move-in
#		a used server with extensions from Debian moves in, and each member is replaced
#	make check-old-database [MILLIONS=1000]
#		how long a new member takes to use up that many transaction ids
#	make check-limits
#		sizes that take minutes: thousands of tables in one statement, a long backlog
#	make check-fault, check-fault-hour [DEFAULTS=tables|peers]
#		histories under faults (test/long/fault/README.md)
#	make check-assert [FILES=...]
#		the suites on a PostgreSQL with assertions, under sanitizers; then the next two
#	make check-caches, check-valgrind
#		every hook and worker with debug_discard_caches, and under Valgrind
#	make check-settings [SETTINGS=...] [FILES=...]
#		PostgreSQL's regression suite under each setting, beside a plain server
#	make check-settings-slice [SEED=n]	some files of it, under drawn settings
#	make coverage [FILES=...] [OUT=folder]	which lines the tests reach
#	make check-deep [TARGETS=...]	all the long targets, one after the other
#	make check-majors [MAJORS=...] [FILES=...]
#		the suites on PostgreSQL 16, 17 and 18, and check-upgrade
#	make check-newest [MAJOR=18] [FILES=...]
#		the SQL layers, and what 16 to 18 have added, on PostgreSQL 18
#	make check-page		the status page in headless Chromium
#	make check-upgrade	15 to 18 in one cluster, and pg_upgrade
#	make check-copies [MAJORS=...] [FILES=...]	joins and rebuilds of varied schemas, from 15 to 18
#	make check-company [MB=350]	a company's database from joining to DROP EXTENSION
#	make check-monitoring	alert rules and board against Prometheus; lag in postgres_exporter
#	make check-deb, check-vpath, check-pgxn	build, install and use HEAD that way
#	make check-forming [ROUNDS=50]	clusters form by quorum.peers while their servers are killed
#	make check-containers	contrib/container in network namespaces; as root
#	make check-postgres [SUITE=regress|isolation] [WRITERS=one] [FILES=...]
#		PostgreSQL's own suites, all tables replicated
#	make check-clients [CLIENTS="django knex"] [DEAL=1|WRITERS=one] [DEFAULTS=tables|peers]
#		third-party clients, on a plain server and on a cluster
#	make check-citus [SECONDS=20]	clusters as workers of the Citus that PG_CONFIG has
#	make check-random SECONDS=600 [SEED=n] [WRITERS=one] [DATABASES=all]
#		random schemas and transactions, all members compared
#	make check-model [SECONDS=600] [SEED=n] [MAJORS=...] [STEPS=sabotaged] [DATABASES=all]
#		members that join, fall behind and are harmed, against a plain server
#	make check-life [SECONDS=600] [SEED=n] [EVENTS=a,b] [DATABASES=all] [DEFAULTS=tables|peers]
#		all state at once, under two events at a time
#	make check-many-tables [TABLES=20000]	a table sync with the default lock table
#	make check-large [MEGABYTES=2048]	transactions of that size: memory, other commits, pg_restore
#	make check-scenarios [FILES=...]	stories about the consensus core
#	make check-sim [SEEDS=n] [STEPS=n] [SEED=n]	simulation of core and log
#	make check-mutants	deliberate bugs, each of which the tests must catch
#	make dist		the archive for PGXN
#	make next-version [VERSION=2.0]	freeze HEAD as a release, and begin the next version
#
# DEFAULTS gives a cluster without settings: "tables" has designated tables that all members
# write, and "peers" has one writer and all databases (test/README.md).
#
# Only make, make install and make installcheck need PGXS; the others do their own
# set-up, packages included (CONTRIBUTING.md), and build in scratch directories.

OWN_SETUP += check demo demo-asynchronous cluster cluster-stop check-crash check-fault \
	check-fault-hour check-assert check-majors check-page check-upgrade check-copies \
	check-postgres check-clients check-random check-scenarios check-sim check-mutants bench \
	check-power check-soak check-limits check-move-in check-take-over check-old-database \
	check-large check-citus check-newest check-releases check-containers check-forming check-life \
	check-model check-many-tables check-company check-monitoring check-deb check-vpath check-pgxn \
	lint reference check-caches check-valgrind check-settings check-settings-slice coverage \
	check-long check-deep check-world help
.PHONY: $(OWN_SETUP)

ifneq ($(filter $(OWN_SETUP),$(MAKECMDGOALS)),)

check:
	@test/check $(FILES)

check-world:
	@TAP_SLOWEST=10 test/check unit sim regress isolation pgtap surface tap

check-long:
	@test/check $$(test/lib/tools/suite.pl long)

help:
	@sed -n '4,/^$$/s/^# \?//p' $(here)test/Makefile | sed '1s/^.*comment\. //' | \
		sed -z 's/\n\t\t/\t/g' | \
		awk -F '\t+' 'NF > 2 { printf "  %-32s %s\n", $$2, $$3; next } { print }'

reference:
	@test/lib/tools/run.sh surface --write

lint:
	@test/source/lint/run.sh $(FILES)

demo demo-asynchronous cluster cluster-stop:
	@test/lib/tools/cluster.sh $@

check-crash:
	@ROUNDS=$(or $(ROUNDS),100) test/lib/tools/run.sh tap test/t/node/003_crash.pl

check-power:
	@test -x /usr/sbin/mkfs.ext4 || bash -c '. test/lib/tools/lib.sh; install_packages e2fsprogs'
	@ROUNDS=$(or $(ROUNDS),20) VERBOSE=1 unshare --mount perl test/long/power/disks.pl 3 \
		test/lib/tools/run.sh tap test/long/power/power_cut.pl

check-soak:
	@SOAK_HOURS=$(or $(HOURS),3) SOAK_MINUTES=$(MINUTES) SOAK_LEAK=$(LEAK) VERBOSE=1 \
		test/lib/tools/run.sh tap test/long/soak/soak.pl

check-take-over:
	@TAKE_OVER_CHANGES=20 \
		test/lib/tools/run.sh tap test/t/writer/410_take_over_looks_like_a_restart.pl

check-move-in:
	@bash -c '. test/lib/tools/lib.sh; \
		require_packages postgresql-15-{cron,partman,pgaudit,postgis-3,repack}'
	@test/lib/tools/run.sh tap test/t/cluster/827_used_server_moves_in_whole.pl

check-old-database:
	@XID_GAP_MILLIONS=$(or $(MILLIONS),1000) VERBOSE=1 \
		test/lib/tools/run.sh tap test/bench/old_database.pl

check-limits:
	@LARGE=1 test/lib/tools/run.sh tap test/t/rows/231_sizes_at_and_past_the_limits.pl

check-fault:
	@RUNS=$(RUNS) test/long/fault/run.sh '$(WORKLOAD)' '$(FAULT)' $(or $(SECONDS),30) $(SEED)

# 24 rounds of all workloads
check-fault-hour:
	@RUNS=24 test/long/fault/run.sh '$(WORKLOAD)' '$(FAULT)' 25 $(SEED)

# PG_CONFIG: of a server of your own, instead of the one that is built into the cache.
ON_ASSERT_SERVER = pg_config=$(or $(PG_CONFIG),$$(test/lib/tools/assert-server.sh)) || exit; \
	$$pg_config --configure | grep -q enable-cassert || \
		{ echo "$$pg_config is not that of a PostgreSQL configured with --enable-cassert" >&2; \
			exit 1; }; \
	PG_CONFIG=$$pg_config COPT=$${COPT:--O1}

check-assert:
	@$(ON_ASSERT_SERVER) PGQ_CHECKS=sanitize test/check $(or $(FILES),regress isolation pgtap tap)
	@$(if $(FILES),,test/lib/tools/deep.sh check-caches check-valgrind)

check-caches:
	@$(ON_ASSERT_SERVER) PGQ_DISCARD_CACHES=1 test/check 301_hooks_survive_discarded_caches.pl

check-valgrind:
	@$(ON_ASSERT_SERVER) PGQ_CHECKS=valgrind PGQ_VALGRIND=1 \
		test/check $(or $(FILES),301_hooks_survive_discarded_caches.pl)

check-majors:
	@test/lib/tools/majors.sh all $(FILES)

# Without optimization, for a quick build. 320_every_ending_of_a_transaction.pl has the cases of
# transaction_timeout.
check-newest:
	@pg_config=$$(test/lib/tools/find-postgres.sh $(or $(MAJOR),18)) || \
		{ echo '0 passed, 1 failed'; exit 1; }; \
	PG_CONFIG=$$pg_config COPT=$${COPT:--O0} test/check $(or $(FILES),regress isolation pgtap \
		test/t/majors 254_origins_and_slots_from_16_on.pl 320_every_ending_of_a_transaction.pl \
		600_member_heals_itself.pl)

check-page:
	@command -v chromium >/dev/null || bash -c '. test/lib/tools/lib.sh; install_packages chromium'
	@PGQ_PAGE=1 test/lib/tools/run.sh tap test/t/monitor/131_http.pl \
		test/t/monitor/430_clients_find_the_writer.pl test/long/admin/status_page.pl

check-releases:
	@test/check 155_older_releases_upgrade_stopped.pl 154_earlier_releases_upgrade.pl \
		151_first_release_is_converted.pl test/long/compat/manual.pl

check-copies:
	@MAJORS='$(or $(MAJORS),18)' test/lib/tools/majors.sh copies $(FILES)

check-upgrade:
	@test/lib/tools/majors.sh upgrade

check-company:
	@COMPANY_MB=$(or $(MB),350) PG_TEST_TIMEOUT_DEFAULT=1800 \
		test/lib/tools/run.sh tap test/t/cluster/036_company.pl

check-monitoring:
	@command -v prometheus >/dev/null || \
		bash -c '. test/lib/tools/lib.sh; install_packages prometheus'
	@command -v prometheus-postgres-exporter >/dev/null || \
		bash -c '. test/lib/tools/lib.sh; install_packages prometheus-postgres-exporter'
	@test/lib/tools/run.sh tap \
		$(or $(FILES),test/long/admin/prometheus.pl test/long/admin/exporter.pl)

check-deb check-vpath check-pgxn:
	@test/long/admin/package.sh $(@:check-%=%)

check-postgres:
	@SUITE='$(SUITE)' WRITERS='$(WRITERS)' test/long/postgres/run.sh $(FILES)

check-settings:
	@SETTINGS='$(or $(SETTINGS),each)' test/long/postgres/run.sh $(FILES)

check-settings-slice:
	@PGQ_SEED=$(or $(SEED),1) test/long/postgres/run.sh

coverage:
	@test/lib/tools/coverage.sh $(FILES)

# Not check-citus, which needs a server with Citus.
DEEP = check-world check-assert check-postgres check-settings check-random check-model check-life \
	check-majors check-copies check-releases check-clients check-crash check-fault-hour check-sim \
	check-mutants check-limits check-move-in check-take-over check-old-database check-large \
	check-many-tables check-forming check-company check-monitoring check-page check-vpath \
	check-pgxn check-soak coverage
DEEP_AS_ROOT = check-power check-containers check-deb

check-deep:
	@test/lib/tools/deep.sh \
		$(or $(TARGETS),$(DEEP) $(if $(filter 0,$(shell id -u)),$(DEEP_AS_ROOT)))

check-clients:
	@$(if $(MAJORS),test/lib/tools/majors.sh clients,test/long/clients/run.sh) $(CLIENTS)

check-citus:
	@CITUS_SECONDS=$(or $(SECONDS),20) test/long/citus/run.sh

check-random:
	@RANDOM_SECONDS=$(or $(SECONDS),600) RANDOM_SHRINK=$(or $(SHRINK),120) \
		$(if $(SEED),PGQ_SEED=$(SEED)) VERBOSE=1 \
		test/lib/tools/run.sh tap test/t/random/095_random.pl \
		test/t/random/300_settings_do_not_change_answers.pl \
		test/t/writer/470_catalog_races_keep_members_equal.pl \
		test/t/async/500_nested_statements_merge_equally.pl \
		test/t/random/506_clients_of_a_join.pl test/t/random/510_prepared_beside_local_objects.pl

check-model:
	@MODEL_SECONDS=$(or $(SECONDS),600) $(if $(SEED),PGQ_SEED=$(SEED)) \
		$(if $(STEPS),MODEL_STEPS='$(STEPS)') test/lib/tools/majors.sh model

check-life:
	@LIFE_SECONDS=$(or $(SECONDS),600) $(if $(SEED),PGQ_SEED=$(SEED)) \
		$(if $(EVENTS),LIFE_EVENTS='$(EVENTS)') VERBOSE=1 \
		test/lib/tools/run.sh tap test/t/random/352_life_under_overlapping_events.pl

check-forming:
	@ROUNDS=$(or $(ROUNDS),50) test/lib/tools/run.sh tap test/t/cluster/203_forming_by_peers.pl

check-containers:
	@test/long/admin/containers.sh

check-many-tables:
	@MANY_TABLES=$(or $(TABLES),20000) test/lib/tools/run.sh tap \
		test/t/copy/187_catch_up_many_tables.pl test/t/copy/188_join_with_many_tables.pl

check-large:
	@LARGE_MEGABYTES=$(or $(MEGABYTES),2048) VERBOSE=1 \
		test/lib/tools/run.sh tap test/t/rows/212_large_loads_in_bounded_memory.pl

check-scenarios:
	@$(MAKE) -s -C test/unit/scenario check $(if $(FILES),FILES='$(abspath $(FILES))')

# SEED: the first one; SEEDS: how many, and no fresh ones; STEPS: of each
check-sim:
	@$(MAKE) -s -C test/sim check $(if $(SEED),CHECK_FIRST=$(SEED)) \
		$(if $(SEEDS)$(SEED),CHECK_SEEDS=$(or $(SEEDS),1) CHECK_SECONDS=0) \
		$(if $(STEPS),STEPS=$(STEPS))

check-mutants:
	@$(MAKE) -s -C test/unit/merge mutants
	@$(MAKE) -s -C test/unit/raft mutants
	@$(MAKE) -s -C test/sim mutants

bench:
	@test/bench/run.sh

endif
