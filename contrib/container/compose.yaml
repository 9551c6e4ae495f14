# Three members on one machine, behind HAProxy: port 5000 leads to the writer, 5001 to any member,
# and 5432 to 5434 to one each. In this folder:
#
#	echo PG_MAJOR=18 >.env
#	mkdir -m 0700 secrets
#	openssl rand -hex 16 >secrets/quorum
#	openssl rand -hex 16 >secrets/postgres_password
#	docker compose up --build --wait
#
# Scripts in a folder "initdb" run once, when the cluster is founded.
name: pg_quorum

x-member: &member
  image: pg_quorum
  pull_policy: never
  command: [-c, quorum.database=shop, -c, 'quorum.peers=db-0,db-1,db-2']
  secrets: [quorum, postgres_password]
  restart: unless-stopped
  shm_size: 256mb
  stop_grace_period: 1m

services:
  db-0:
    <<: *member
    build:
      context: ../..
      dockerfile: contrib/container/Dockerfile
      args: [PG_MAJOR]
    hostname: db-0
    ports: ['127.0.0.1:5432:5432']
    volumes: ['db-0:/var/lib/postgresql', &scripts './initdb:/docker-entrypoint-initdb.d:ro']
  db-1:
    <<: *member
    hostname: db-1
    ports: ['127.0.0.1:5433:5432']
    volumes: ['db-1:/var/lib/postgresql', *scripts]
  db-2:
    <<: *member
    hostname: db-2
    ports: ['127.0.0.1:5434:5432']
    volumes: ['db-2:/var/lib/postgresql', *scripts]
  proxy:
    image: haproxy:lts
    environment:
      QUORUM_DNS: 'on'
      QUORUM_MEMBER_1: db-0:5432
      QUORUM_MEMBER_2: db-1:5432
      QUORUM_MEMBER_3: db-2:5432
    ports: ['127.0.0.1:5000:5000', '127.0.0.1:5001:5001']
    volumes: ['../haproxy/haproxy.cfg:/usr/local/etc/haproxy/haproxy.cfg:ro']
    restart: unless-stopped

volumes:
  db-0:
  db-1:
  db-2:

secrets:
  quorum: { file: secrets/quorum }
  postgres_password: { file: secrets/postgres_password }
