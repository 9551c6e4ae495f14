"""Transactions from one pool. Each has a higher transaction id than all before it."""
from run_steps import equal, keep_working
from sqlalchemy import create_engine, text

engine = create_engine("postgresql://")
engine.execute("CREATE TABLE work (id serial PRIMARY KEY, n int, xid xid8 DEFAULT pg_current_xact_id())")


def work(n):
    with engine.begin() as connection:
        connection.execute(text("INSERT INTO work (n) VALUES (:n)"), {"n": n})
    equal(engine.scalar("SELECT n FROM work ORDER BY xid DESC, n LIMIT 1"), n)


keep_working(work)
