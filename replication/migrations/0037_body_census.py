"""The census of bodies, and one queue for all work on them. The worker fills the new tables."""

import replication.models.healing
from django.db import migrations, models


def drop_triggers(apps, schema_editor):
    is_sqlite = schema_editor.connection.vendor == "sqlite"
    drop = "DROP TRIGGER IF EXISTS {}" if is_sqlite else "DROP FUNCTION IF EXISTS {} CASCADE"
    referring = ("objectversion", "partreference", "uploadpart", "keptbody")
    for table in (*referring, "bodylocation", "versionattribute"):
        for event in ("insert", "delete", "update"):
            schema_editor.execute(drop.format(f"storage_{table}_body_{event}"))


def expect_triggers(apps, schema_editor):
    """The worker will count the copies of all objects in the background."""


class Migration(migrations.Migration):
    dependencies = [
        ("replication", "0036_link_wrong_clock"),
    ]

    operations = [
        migrations.CreateModel(
            name="BodyChange",
            fields=[
                (
                    "id",
                    models.BigAutoField(
                        auto_created=True, primary_key=True, serialize=False, verbose_name="ID"
                    ),
                ),
                ("sha256", models.TextField()),
                ("job", models.BigIntegerField(db_default=0, default=0)),
            ],
            options={
                "default_permissions": (),
            },
        ),
        migrations.CreateModel(
            name="BodyReport",
            fields=[
                ("position", models.BigIntegerField(primary_key=True, serialize=False)),
                ("token", models.CharField(max_length=16)),
                ("sizes", models.JSONField()),
                ("loss_position", models.BigIntegerField(default=0)),
            ],
            options={
                "default_permissions": (),
            },
        ),
        migrations.CreateModel(
            name="BodySweep",
            fields=[
                ("name", models.CharField(max_length=32, primary_key=True, serialize=False)),
                ("basis", models.TextField(default="")),
                ("is_open", models.BooleanField(default=True)),
                ("cursor", models.TextField(default="")),
                ("job", models.BigIntegerField(default=0)),
                ("notes", models.JSONField(default=dict)),
            ],
            options={
                "default_permissions": (),
            },
        ),
        migrations.CreateModel(
            name="CopyGroup",
            fields=[
                ("nodes", models.TextField(primary_key=True, serialize=False)),
                ("bodies", models.BigIntegerField()),
                ("size_bytes", models.BigIntegerField()),
            ],
            options={
                "default_permissions": (),
            },
        ),
        migrations.CreateModel(
            name="MemberTable",
            fields=[
                ("node_id", models.CharField(max_length=63, primary_key=True, serialize=False)),
                ("actor", models.BigIntegerField(default=0)),
                ("position", models.BigIntegerField(default=0)),
                ("token", models.CharField(default="", max_length=16)),
                ("read_to", models.TextField(default="", null=True)),
                ("is_whole", models.BooleanField(default=False)),
                ("announced", models.JSONField(default=dict)),
            ],
            options={
                "default_permissions": (),
            },
        ),
        migrations.CreateModel(
            name="RegionBody",
            fields=[
                ("sha256", models.CharField(max_length=64, primary_key=True, serialize=False)),
                ("size_bytes", models.BigIntegerField()),
                ("nodes", models.TextField()),
                ("is_needed", models.BooleanField()),
                ("is_settled", models.BooleanField()),
                ("has_right_count", models.BooleanField(db_default=True)),
                ("was_protected", models.BooleanField()),
                ("since_ms", models.BigIntegerField()),
                ("had_object", models.BooleanField(db_default=True)),
            ],
            options={
                "default_permissions": (),
            },
        ),
        migrations.RemoveIndex(
            model_name="healingitem",
            name="replication_healing_due",
        ),
        migrations.AddField(
            model_name="healingitem",
            name="disk",
            field=models.CharField(blank=True, db_default="", default="", max_length=16),
        ),
        migrations.AddField(
            model_name="healingitem",
            name="is_requested",
            field=models.BooleanField(db_default=True, default=True),
        ),
        migrations.AddField(
            model_name="healingitem",
            name="job",
            field=models.BigIntegerField(db_default=0, default=0),
        ),
        migrations.AlterField(
            model_name="healingitem",
            name="kind",
            field=models.CharField(choices=replication.models.healing.item_kinds, max_length=6),
        ),
        migrations.AddIndex(
            model_name="healingitem",
            index=models.Index(
                fields=["kind", "disk", "job", "live_copies", "next_attempt_at"],
                name="replication_due_items",
            ),
        ),
        migrations.AddIndex(
            model_name="healingitem",
            index=models.Index(fields=["kind", "attempts"], name="replication_lost_items"),
        ),
        migrations.AddIndex(
            model_name="healingitem",
            index=models.Index(fields=["job", "attempts"], name="replication_items_of_job"),
        ),
        migrations.AddIndex(
            model_name="regionbody",
            index=models.Index(
                condition=models.Q(("is_needed", True)),
                fields=["nodes", "since_ms"],
                name="replication_bodies_of_nodes",
            ),
        ),
        migrations.AddIndex(
            model_name="regionbody",
            index=models.Index(
                condition=models.Q(("is_settled", False)),
                fields=["sha256"],
                name="replication_unsettled_bodies",
            ),
        ),
        migrations.AddIndex(
            model_name="regionbody",
            index=models.Index(
                condition=models.Q(("has_right_count", False)),
                fields=["sha256"],
                name="replication_short_or_spare",
            ),
        ),
        migrations.RunPython(expect_triggers, drop_triggers),
    ]
