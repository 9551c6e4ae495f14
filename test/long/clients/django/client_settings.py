"""Settings for Django's runtests.py, and a runner that reports as driver.sh says."""
import os
import unittest

from django.test.runner import DiscoverRunner


def database(name):
    return {"ENGINE": "django.db.backends.postgresql", "NAME": name, "TEST": {"NAME": name}}


# The second one is not replicated, so its connections are not dealt.
DATABASES = {
    "default": database(os.environ["PGDATABASE"]),
    "other": {**database("other"), "PORT": os.environ["CLIENT_PORTS"].split()[0]},
}
SECRET_KEY = "test"
DEFAULT_AUTO_FIELD = "django.db.models.AutoField"
TEST_RUNNER = "client_settings.Runner"


class Result(unittest.TextTestResult):
    def addSuccess(self, test):
        print("\nok", test.id(), flush=True)


class Runner(DiscoverRunner):
    def get_resultclass(self):
        return Result

    def suite_result(self, suite, result, **kwargs):
        for test, traceback in result.failures + result.errors:
            print("not ok", test.id(), "#", " ".join(traceback.split())[-300:])
        return 0
