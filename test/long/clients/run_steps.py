"""Runs steps, or pieces of work, and reports as driver.sh says."""
import itertools
import os
import time


def one_line(error):
    return " ".join(f"{type(error).__name__} {error}".split())


def equal(got, expected):
    assert got == expected, f"{got!r} instead of {expected!r}"


def step(name, function):
    try:
        function()
        print("ok", name, flush=True)
    except Exception as error:
        print("not ok", name, "#", one_line(error), flush=True)


def keep_working(work):
    for n in itertools.count(1):
        if os.path.exists("stop"):
            return
        try:
            work(n)
            print("done", n, flush=True)
        except Exception as error:
            print("wrong" if isinstance(error, AssertionError) else "failed", one_line(error), flush=True)
        time.sleep(0.3)
