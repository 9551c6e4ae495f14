"""Django looks up the OID of hstore once in a process, and uses it for all later connections."""
import os
import sys

import django
from django.conf import settings
from django.contrib.postgres.fields import HStoreField
from django.contrib.postgres.operations import HStoreExtension
from django.db import close_old_connections, connection, models
from run_steps import equal, keep_working, step

settings.configure(
    DATABASES={"default": {"ENGINE": "django.db.backends.postgresql", "NAME": os.environ["PGDATABASE"]}},
    INSTALLED_APPS=["django.contrib.postgres"],
)
django.setup()


class Work(models.Model):
    n = models.IntegerField()
    tags = HStoreField()

    class Meta:
        app_label = "shop"
        db_table = "work"


def request(n):
    close_old_connections()
    work = Work.objects.create(n=n, tags={"color": "red"})
    equal(Work.objects.get(id=work.id).tags, {"color": "red"})


# New members would draw the same OIDs by chance.
connection.cursor().execute("CREATE TEMPORARY TABLE uses_oids ()")
with connection.schema_editor() as editor:
    HStoreExtension().database_forwards("shop", editor, None, None)
    editor.create_model(Work)

if sys.argv[1:] == ["keep_working"]:
    keep_working(request)
else:
    step("an hstore is a dict on each new connection", lambda: [request(n) for n in range(6)])
    connection.cursor().execute("DROP TABLE work; DROP EXTENSION hstore")
