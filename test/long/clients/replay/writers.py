"""writers.py WORKLOAD ROUNDS PORT... - see ../replay.pl."""
import os
import sys
from concurrent.futures import ThreadPoolExecutor

import psycopg

ADD = "UPDATE counter SET n = n + %s WHERE id = 1"


def statement(connection: psycopg.Connection) -> int:
    (value,) = connection.execute(ADD + " RETURNING n", [1], binary=True).fetchone()
    assert value > 0
    return 1


def batch(connection: psycopg.Connection) -> int:
    connection.cursor().executemany(ADD, [[1], [2], [3]])
    return 6


def block(connection: psycopg.Connection) -> int:
    with connection.transaction():
        entry = connection.execute("INSERT INTO entry DEFAULT VALUES RETURNING id").fetchone()
        with connection.transaction():
            connection.execute(ADD, [1])
        assert connection.execute("UPDATE entry SET done = true WHERE id = %s", entry).rowcount == 1
    return 1


def write(port: str) -> int:
    work = {"statement": statement, "batch": batch, "block": block}[sys.argv[1]]
    threshold = None if os.environ["POOLED"] else 5
    with psycopg.connect(port=port, autocommit=True, prepare_threshold=threshold) as connection:
        return sum(work(connection) for _ in range(int(sys.argv[2])))


with ThreadPoolExecutor(2 * len(sys.argv)) as pool:
    print(sum(pool.map(write, 2 * sys.argv[3:])))
