# The official PostgreSQL image with pg_quorum. In the root of the source tree:
#
#	docker build -f contrib/container/Dockerfile --build-arg PG_MAJOR=18 -t pg_quorum .
#
# doc/operating/containers.md says how to run it.
# Existing volumes depend on the default major, and on the collations of this Debian release.
ARG PG_MAJOR=15
FROM postgres:${PG_MAJOR}-bookworm AS official

# This Debian release has no GCC 16, so the Makefile takes Clang.
FROM official AS build
RUN apt-get update && apt-get install -y --no-install-recommends \
	build-essential clang-22 "postgresql-server-dev-$PG_MAJOR" \
	libkrb5-dev libuv1-dev libssl-dev libmicrohttpd-dev
COPY . /build/source
WORKDIR /build/source
RUN make -j"$(nproc)" PG_CONFIG="/usr/lib/postgresql/$PG_MAJOR/bin/pg_config" DESTDIR=/build/installed install

FROM official AS files
RUN apt-get update && apt-get install -y --no-install-recommends libuv1 libmicrohttpd12 curl tini && \
	rm -r /var/lib/apt/lists/*
COPY --from=build /build/installed/ /
COPY contrib/container/entrypoint.sh /usr/local/bin/

# Up to 17 the official image declares a volume at /var/lib/postgresql/data, which would hide the
# data directory of a volume at /var/lib/postgresql. Only a copy of the files drops that declaration.
FROM scratch
COPY --from=files / /
ARG PG_MAJOR
ENV PG_MAJOR=$PG_MAJOR LANG=C.UTF-8 PGDATA=/var/lib/postgresql/data \
	PATH=/usr/lib/postgresql/$PG_MAJOR/bin:/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin
VOLUME /var/lib/postgresql
EXPOSE 5432 7432 8008
# PostgreSQL's fast shutdown, in which a leader hands over
STOPSIGNAL SIGINT
HEALTHCHECK --interval=5s --start-period=60s CMD ["curl", "-fsS", "--noproxy", "*", "http://127.0.0.1:8008/ready"]
# As process 1, PostgreSQL would take the failure of any orphaned process for a crash.
ENTRYPOINT ["tini", "--", "entrypoint.sh"]
