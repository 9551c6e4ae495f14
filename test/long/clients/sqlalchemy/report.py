"""A pytest plugin that reports as driver.sh says."""


def pytest_runtest_logreport(report):
    if report.failed:
        print("\nnot ok", report.nodeid, "#", " ".join(report.longreprtext.split())[-300:])
    elif report.passed and report.when == "call":
        print("\nok", report.nodeid)
