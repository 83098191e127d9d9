"""The Django project of TestDjangoMigrations. Usage: project.py install|migrate URL USER SCHEMA"""

import datetime
import decimal
import random
import sys
import threading
import time
import uuid
from concurrent.futures import ThreadPoolExecutor
from urllib.parse import urlparse

import django
import pymysql
from django.conf import settings
from django.core.management import call_command
from django.db import DatabaseError, connection, migrations, models
from django.db.migrations.state import ProjectState

VALUES = {
    models.IntegerField: 7,
    models.BigIntegerField: 2**40,
    models.CharField: "é1",
    models.TextField: "t" * 50,
    models.DateField: datetime.date(2020, 2, 29),
    models.DateTimeField: datetime.datetime(2020, 1, 2, 3, 4, 5, 6, datetime.timezone.utc),
    models.TimeField: datetime.time(23, 59, 59, 1),
    models.DurationField: datetime.timedelta(3, 5),
    models.DecimalField: decimal.Decimal("1.25"),
    models.FloatField: 0.1,
    models.JSONField: {"a": 1},
    models.BinaryField: b"\x00\xff",
    models.GenericIPAddressField: "192.0.2.1",
}


def configure(url, user, schema):
    database = {"HOST": url.hostname, "PORT": url.port, "USER": user, "NAME": url.path[1:]}
    if url.scheme == "postgres":
        database.update(ENGINE="django.db.backends.postgresql", OPTIONS={"options": f"-c search_path={schema}"})
    else:
        pymysql.version_info = (2, 2, 1, "final", 0)  # Django checks for a release of mysqlclient
        pymysql.install_as_MySQLdb()
        database.update(ENGINE="django.db.backends.mysql")
    apps = ["django.contrib.contenttypes", "django.contrib.auth", "django.contrib.sessions"]
    settings.configure(DATABASES={"default": database}, INSTALLED_APPS=apps, TIME_ZONE="UTC")
    django.setup()


def create(model, **fields):
    return migrations.CreateModel(model, [("id", models.AutoField(primary_key=True)), *fields.items()])


def add(name, field):
    return migrations.AddField("sale", name, field)


def alter(name, field):
    return migrations.AlterField("sale", name, field)


def operations():
    integers = {name: models.IntegerField() for name in ("units", "price", "stock", "weight", "zip")}
    return [
        create("sale", note=models.CharField(max_length=9), placed=models.DateField(), **integers),
        create("label", uses=models.IntegerField()),
        create("draft", pages=models.IntegerField()),
        add("paid", models.BooleanField(default=True)),
        add("token", models.UUIDField(default=uuid.uuid4)),
        add("details", models.JSONField(default=dict)),
        add("rating", models.IntegerField(null=True)),
        add("boxes", models.IntegerField(db_default=4)),
        add("delay", models.DurationField(null=True)),
        add("opens", models.TimeField(default=datetime.time(8))),
        add("photo", models.BinaryField(null=True)),
        add("client", models.GenericIPAddressField(null=True)),
        add("label", models.ForeignKey("shop.label", models.DO_NOTHING, null=True)),
        add("others", models.ManyToManyField("shop.label", related_name="+")),
        migrations.RemoveField("sale", "stock"),
        migrations.RenameField("sale", "note", "remark"),
        migrations.RenameField("sale", "token", "secret"),
        alter("weight", models.IntegerField(null=True)),
        alter("rating", models.IntegerField(default=3)),
        alter("units", models.BigIntegerField()),
        alter("price", models.DecimalField(max_digits=15, decimal_places=2)),
        alter("placed", models.DateTimeField()),
        alter("remark", models.TextField()),
        alter("zip", models.CharField(max_length=20)),
        alter("weight", models.FloatField(null=True)),
        alter("id", models.BigAutoField(primary_key=True)),
        add("stock", models.IntegerField(null=True)),
        migrations.AddIndex("sale", models.Index(fields=["units"], name="by_units")),
        migrations.RenameIndex("sale", "by_count", "by_units"),
        migrations.RemoveIndex("sale", "by_count"),
        migrations.AddConstraint("sale", models.CheckConstraint(condition=models.Q(units__gt=0), name="some_units")),
        migrations.RemoveConstraint("sale", "some_units"),
        migrations.AlterUniqueTogether("sale", {("id", "zip")}),
        migrations.AlterModelTableComment("sale", "sales"),
        migrations.RunSQL("UPDATE shop_sale SET boxes = boxes + 1"),
        migrations.RenameField("label", "id", "label_id"),
        migrations.RenameModel("label", "tag"),
        migrations.AlterModelTable("sale", "orders"),
        migrations.DeleteModel("draft"),
        create("draft", body=models.TextField()),
    ]


def write(model):
    values = {field.name: VALUES[type(field)] for field in model._meta.fields if type(field) in VALUES}
    last = model.objects.create(**values).pk
    other = model.objects.filter(pk=random.randint(1, last))
    if last % 4 == 0:
        other.update(**values)
    elif last % 7 == 0:
        other.delete()


def keep_writing(current, done):
    if connection.vendor == "mysql":
        # MariaDB does not detect this deadlock: delete() has locked the many-to-many table in InnoDB and waits for a metadata lock,
        # while ALTER TABLE has the metadata lock and waits for the many-to-many table. The writer must give up first.
        connection.cursor().execute("SET lock_wait_timeout = 2")
    else:
        # The check of a foreign key can deadlock with a migration. The writer gives up before PostgreSQL looks for a deadlock.
        connection.cursor().execute("SET lock_timeout = '100ms'")
    while not done.wait(0.2):
        for model in list(current):
            try:
                write(model)
            except DatabaseError:
                pass  # the model is one migration behind its table, or the table is locked


def install():
    call_command("migrate", "auth", "0001", verbosity=0)
    connection.cursor().execute(
        """INSERT INTO auth_user (password, last_login, is_superuser, username, first_name, last_name, email, is_staff, is_active,
        date_joined) VALUES ('', now(), true, 'first', '', '', '', true, true, now())"""
    )


def migrate():
    call_command("migrate", verbosity=0)
    django.apps.apps.get_model("auth", "User").objects.create(username="second")
    state, current, done = ProjectState(), [], threading.Event()
    with ThreadPoolExecutor() as pool:
        writer = pool.submit(keep_writing, current, done)
        try:
            for number, operation in enumerate(operations()):
                migration = migrations.Migration(str(number), "shop")
                migration.operations = [operation]
                with connection.schema_editor() as editor:
                    state = migration.apply(state.clone(), editor)
                current[:] = state.apps.get_models()
                for model in current:
                    write(model)
                time.sleep(0.5)  # spreads the migrations over several snapshots
        finally:
            done.set()
        writer.result()


if __name__ == "__main__":
    step, url, user, schema = sys.argv[1:]
    configure(urlparse(url), user, schema)
    {"install": install, "migrate": migrate}[step]()
