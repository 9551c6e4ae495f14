"""participant.py COMMAND NAME PORT [PORT] - see ../two-phase.pl."""
import sys

import psycopg

ADD = "UPDATE account SET amount = amount + 1 WHERE name = %s"


def main(command: str, name: str, port: str, other_port: str = "") -> None:
    connection = psycopg.connect(port=port)
    xid = connection.xid(1, name, "branch")
    if command == "recover":
        print(*sorted(found.gtrid for found in connection.tpc_recover()))
    elif command == "commit":
        connection.tpc_commit(xid)
    elif command == "rollback":
        connection.tpc_rollback(xid)
    else:
        connection.tpc_begin(xid)
        connection.execute(ADD, [name])
        if command == "lose":
            with psycopg.connect(port=other_port) as winner:
                winner.execute(ADD, [name])
        if command != "one-phase":
            connection.tpc_prepare()
        if command != "prepare":
            connection.tpc_commit()


try:
    main(*sys.argv[1:])
except psycopg.Error as error:
    print(error.sqlstate)
