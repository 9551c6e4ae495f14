"""pulse.py CONNINFO - a client that commits a row every 10 ms, and reconnects after any error.

For each acknowledged commit it prints the time, the row's key and the server's port.
"""
import socket
import sys
import threading
import time
import uuid

import psycopg2

ANSWER_TIMEOUT_S = 3
COMMIT_INTERVAL_S = 0.01
RETRY_INTERVAL_S = 0.05


def commit_rows(connection):
    connection.autocommit = True
    cursor = connection.cursor()
    with socket.fromfd(connection.fileno(), socket.AF_INET, socket.SOCK_STREAM) as wire:
        while True:
            key = str(uuid.uuid4())
            # libpq itself would wait forever for a frozen server
            watchdog = threading.Timer(ANSWER_TIMEOUT_S, wire.shutdown, [socket.SHUT_RDWR])
            watchdog.start()
            try:
                cursor.execute("INSERT INTO pulse VALUES (%s) RETURNING inet_server_port()", [key])
            finally:
                watchdog.cancel()
            print(time.time(), key, cursor.fetchone()[0], flush=True)
            time.sleep(COMMIT_INTERVAL_S)


while True:
    try:
        commit_rows(psycopg2.connect(sys.argv[1], dbname="postgres", connect_timeout=2))
    except psycopg2.Error as error:
        print(time.time(), error, file=sys.stderr)
        time.sleep(RETRY_INTERVAL_S)
