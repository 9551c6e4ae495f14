# pg_quorum
#
# This file builds and installs the extension with PGXS, and makes releases. "make help" lists
# all targets, and test/Makefile has those that test.

# In another folder, make -f FOLDER/Makefile builds there (VPATH): names are as in the source tree.
here := $(dir $(firstword $(MAKEFILE_LIST)))
ours = $(patsubst $(here)%,%,$(sort $(wildcard $(addprefix $(here),$(1)))))

# The control file has the version; everything else takes it from there.
PGQ_VERSION := $(shell sed -n "s/^default_version = '\(.*\)'/\1/p" $(here)pg_quorum.control)

# These targets need no PGXS. A tree that is only built may lack the folder test.
OWN_SETUP = dist next-version
.PHONY: $(OWN_SETUP)
-include $(here)test/Makefile

ifneq ($(filter $(OWN_SETUP),$(MAKECMDGOALS)),)

dist:
	git archive --format=zip --prefix=pg_quorum-$(PGQ_VERSION).0/ -o $(or $(DIST_DIR),.)/pg_quorum-$(PGQ_VERSION).0.zip HEAD

next-version:
	@src/upgrade/update/next-version.sh $(VERSION)

else

EXTENSION = pg_quorum
MODULE_big = pg_quorum
OBJS = $(patsubst %.c,%.o,$(call ours,src/*.c src/*/*.c src/*/*/*.c src/*/*/*/*.c))
OBJS += $(if $(filter -DPGQ_WAIT_POINTS,$(COPT)),test/lib/tools/wait_point.o)
$(shell mkdir -p $(sort $(dir $(OBJS))))
DATA = $(call ours,src/upgrade/released/pg_quorum--* src/upgrade/first_release/*.sql)
ifneq ($(wildcard $(here)README.md),)	# the tests build without
DOCS = $(call ours,README.md CHANGELOG.md contrib/citus/* contrib/haproxy/* contrib/monitoring/*)
MANUAL = $(call ours,doc/*.md doc/*/*)
endif
LAST_RELEASE := $(shell ls $(here)src/upgrade/released | \
	sed -n 's/^pg_quorum--\([0-9.]*\)\.sql$$/\1/p' | sort -V | tail -n 1)
INSTALL_SQL = pg_quorum--$(PGQ_VERSION).sql
UPDATE_SQL = pg_quorum--$(LAST_RELEASE)--$(PGQ_VERSION).sql
DATA_built = $(INSTALL_SQL) $(UPDATE_SQL)
SCRIPTS_built = pg_quorum
SHLIB_LINK = -luv -lssl -lcrypto $(libpq) -Wl,--version-script=exports.map
SHLIB_PREREQS = exports.map
EXTRA_CLEAN = $(OBJS:.o=.d)

# make installcheck uses a running server if PGHOST or PGPORT names one, and always for root, who
# cannot start a server. Otherwise pg_regress brings up a server of its own from what is installed,
# with the library preloaded. init comes first: the extension and a cluster of one.
ifneq ($(PGHOST)$(PGHOSTADDR)$(PGPORT)$(PGSERVICE)$(filter 0,$(shell id -u)),)
NO_INSTALLCHECK = 1
endif
REGRESS = $(sort $(filter-out init,$(basename $(notdir $(call ours,sql/*.sql)))))
ISOLATION = $(sort $(filter-out isolation_init,$(basename $(notdir $(call ours,specs/*.spec)))))
ifneq ($(REGRESS),)
override REGRESS := init $(REGRESS)
REGRESS_OPTS = --temp-instance=tmp_check --temp-config=test/regress.conf \
	--use-existing --dbname=postgres --no-locale --encoding=UTF8
endif
ifneq ($(ISOLATION),)
override ISOLATION := isolation_init $(ISOLATION)
ISOLATION_OPTS = --temp-instance=tmp_check_iso --temp-config=test/regress.conf \
	--use-existing --dbname=postgres --no-locale --encoding=UTF8
endif
EXTRA_CLEAN += tmp_check tmp_check_iso output_iso
# the database that takes part; PGXS's own default comes last on the command line
override CONTRIB_TESTDB := postgres
override ISOLATION_TESTDB := postgres

# The server's headers are not ours to hold to -Wextra; -isystem says so. No
# bitcode: inlining our entry points into queries gains nothing.
PG_CPPFLAGS = -DPGQ_VERSION='"$(PGQ_VERSION)"' -I$(here)src -isystem $(includedir_server) -I$(includedir)
# WERROR=-Werror is for our own tests (test/lib/tools/stage.sh), not for a compiler that we have not
# seen.
PG_CFLAGS = -std=gnu23 -Wall -Wextra $(WERROR) -Wno-unused-parameter \
	-Wno-sign-compare -Wno-missing-field-initializers -fno-semantic-interposition -fno-plt -MMD -MP
override with_llvm := no

PG_CONFIG ?= pg_config
PGXS := $(shell $(PG_CONFIG) --pgxs)
include $(PGXS)
# a folder of our own: other extensions have a README, too
docmoduledir := extension/pg_quorum

ifdef NO_INSTALLCHECK
.PHONY: installcheck
installcheck:
	@$(here)test/lib/tools/installcheck.sh '$(bindir)' \
		$(top_builddir)/src/test/regress/pg_regress $(EXTRA_REGRESS_OPTS) -- $(REGRESS)
endif

# PGXS would put all pages into one folder, and so break their links.
.PHONY: install-manual uninstall-manual
install: install-manual
uninstall: uninstall-manual

install-manual:
	@for page in $(MANUAL); do \
		folder='$(DESTDIR)$(docdir)/$(docmoduledir)'/$$(dirname $$page); \
		$(MKDIR_P) "$$folder" && $(INSTALL_DATA) $(here)$$page "$$folder" || exit; \
	done

uninstall-manual:
	rm -f $(addprefix '$(DESTDIR)$(docdir)/$(docmoduledir)'/,$(MANUAL))

src/node/version.o: $(here)pg_quorum.control

# The source is C23, for GCC 16. Clang takes its place on a system whose GCC is older, such as that
# of the container image.
is_recent = $(filter 1,$(shell \
	printf '\043if __GNUC__ >= 16 || __clang_major__ >= 22\n1\n\043endif\n' | \
	$(1) -E -P - 2>/dev/null))
ifeq ($(call is_recent,$(CC)),)
override CC = $(if $(call is_recent,clang-22),clang-22 -Wno-unknown-warning-option \
	-Wno-cast-function-type-strict,$(error pg_quorum needs GCC 16 or later. \
	Where the system has none, install clang-22))
endif

.PHONY: scripts
scripts: $(DATA_built)

# Each folder has its part of the script; the numbers in the names give the order.
SQL_PARTS := $(wildcard $(addprefix $(here),$(addsuffix /[0-9][0-9]_*.sql,src/* src/*/* src/*/*/*)))

$(INSTALL_SQL): $(foreach name,$(sort $(notdir $(SQL_PARTS))),$(filter %/$(name),$(SQL_PARTS)))
	cat $^ > $@

RELEASED_SQL = $(here)src/upgrade/released/pg_quorum--$(LAST_RELEASE).sql

$(UPDATE_SQL): $(here)src/upgrade/update/script.pl $(RELEASED_SQL) $(INSTALL_SQL) \
		$(here)src/upgrade/update/before.sql $(here)src/upgrade/update/after.sql
	perl $^ > $@

# the shell command
SHELL_PARTS = $(addprefix $(here)src/,upgrade/stopped/stopped.sh upgrade/first_release/convert.sh \
	upgrade/old_names/rename_settings.sh upgrade/old_names/restore.sh features/standby/recover.sh \
	cluster/check.sh features/monitor/monitor.sh features/settings/settings.sh)

pg_quorum: src/pg_quorum.sh $(SHELL_PARTS) $(here)pg_quorum.control
	sed $(foreach part,$(SHELL_PARTS),-e '/^# The Makefile inserts/r $(part)') $< | \
		sed 's/@VERSION@/$(PGQ_VERSION)/g; s/@LAST_RELEASE@/$(LAST_RELEASE)/g' > $@ && chmod 755 $@

# Only what PostgreSQL looks up by name is visible to other libraries in a backend.
exports.map: $(OBJS)
	{ echo '{ global: _PG_init; Pg_magic_func; *_main;'; \
	  nm $(OBJS) | sed -n 's/.* T pg_finfo_\(.*\)/ pg_finfo_\1; \1;/p'; echo ' local: *; };'; } > $@

# The same, but with the next version number and a field more in every message
# between members: test/t/upgrade/043_rolling_upgrade.pl.
NEXT_OBJS = src/lib/message.o src/node/version.o src/settings.o
NEXT_VERSION = $(shell echo $(PGQ_VERSION) | awk -F. '{ print $$1 "." $$2 + 1 }')

%.next.o: %.o
	$(CC) $(CFLAGS) $(CPPFLAGS) -DPGQ_NEXT_FORMAT -UPGQ_VERSION -DPGQ_VERSION='"$(NEXT_VERSION)"' -MF /dev/null -c $(here)$*.c -o $@

next_format.so: $(filter-out $(NEXT_OBJS),$(OBJS)) $(NEXT_OBJS:.o=.next.o) exports.map
	$(CC) $(CFLAGS) -shared -o $@ $(filter %.o,$^) $(LDFLAGS) $(SHLIB_LINK)

EXTRA_CLEAN += exports.map next_format.so $(NEXT_OBJS:.o=.next.o)

-include $(wildcard $(OBJS:.o=.d))

endif
