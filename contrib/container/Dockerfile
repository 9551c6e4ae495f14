# PostgreSQL with pg_quorum. In the root of the source tree:
#
#	docker build -f contrib/container/Dockerfile -t pg_quorum .
#
# doc/operating/containers.md says how to run it.
FROM debian:bookworm-slim AS build
RUN apt-get update && apt-get install -y --no-install-recommends \
	build-essential debhelper postgresql-server-dev-all libuv1-dev libssl-dev libmicrohttpd-dev
COPY . /build/source
WORKDIR /build/source
RUN dpkg-buildpackage -us -uc -b

FROM debian:bookworm-slim
COPY --from=build /build/postgresql-15-quorum_*.deb /tmp/
# The ids are fixed, since volumes and statefulset.yaml have them.
RUN groupadd --system --gid 999 postgres && \
	useradd --system --uid 999 --gid postgres --home-dir /var/lib/postgresql --shell /bin/bash postgres && \
	install -d -o postgres -g postgres /var/lib/postgresql && \
	apt-get update && apt-get install -y --no-install-recommends postgresql-common && \
	echo 'create_main_cluster = false' >>/etc/postgresql-common/createcluster.conf && \
	apt-get install -y --no-install-recommends /tmp/*.deb libmicrohttpd12 curl tini && \
	rm -r /tmp/*.deb /var/lib/apt/lists/*
COPY contrib/container/entrypoint.sh /usr/local/bin/
ENV PATH=/usr/lib/postgresql/15/bin:$PATH LANG=C.UTF-8 PGDATA=/var/lib/postgresql/data
VOLUME /var/lib/postgresql
EXPOSE 5432 7432 8008
# PostgreSQL's fast shutdown, in which a leader hands over
STOPSIGNAL SIGINT
HEALTHCHECK --interval=5s --start-period=60s CMD ["curl", "-fsS", "--noproxy", "*", "http://127.0.0.1:8008/ready"]
# As process 1, PostgreSQL would take the failure of any orphaned process for a crash.
ENTRYPOINT ["tini", "--", "entrypoint.sh"]
