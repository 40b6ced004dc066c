import rs3gw.storage.fields
from django.db import migrations, models


def drop_triggers(apps, schema_editor):
    is_sqlite = schema_editor.connection.vendor == "sqlite"
    drop = "DROP TRIGGER IF EXISTS {}" if is_sqlite else "DROP FUNCTION IF EXISTS {} CASCADE"
    for event in ("insert", "delete", "update"):
        schema_editor.execute(drop.format(f"storage_objectversion_due_{event}"))


def expect_triggers(apps, schema_editor):
    """The worker will read the buckets with lifecycle rules once, in the background."""


class Migration(migrations.Migration):
    dependencies = [
        ("storage", "0027_shared_uploads"),
        ("s3", "0009_received_iam_users"),
    ]

    operations = [
        migrations.CreateModel(
            name="ChangedKey",
            fields=[
                (
                    "id",
                    models.BigAutoField(
                        auto_created=True, primary_key=True, serialize=False, verbose_name="ID"
                    ),
                ),
                ("bucket_id", models.BigIntegerField()),
                ("key", rs3gw.storage.fields.KeyField()),
            ],
            options={
                "default_permissions": (),
            },
        ),
        migrations.CreateModel(
            name="DueKey",
            fields=[
                (
                    "id",
                    models.BigAutoField(
                        auto_created=True, primary_key=True, serialize=False, verbose_name="ID"
                    ),
                ),
                ("schedule", models.BigIntegerField()),
                ("key", rs3gw.storage.fields.KeyField()),
                ("due_ms", models.BigIntegerField()),
            ],
            options={
                "default_permissions": (),
                "indexes": [models.Index(fields=["schedule", "due_ms", "key"], name="s3_due_keys")],
                "constraints": [
                    models.UniqueConstraint(fields=("schedule", "key"), name="s3_one_due_time")
                ],
            },
        ),
        migrations.CreateModel(
            name="LifecycleSchedule",
            fields=[
                (
                    "id",
                    models.BigAutoField(
                        auto_created=True, primary_key=True, serialize=False, verbose_name="ID"
                    ),
                ),
                ("bucket_id", models.BigIntegerField(null=True)),
                (
                    "action",
                    models.CharField(
                        choices=[("expire", "Expire"), ("move", "Move")], max_length=8
                    ),
                ),
                ("basis", models.CharField(max_length=64)),
                ("unread", models.JSONField(null=True)),
                ("read_keys", models.BigIntegerField(default=0)),
            ],
            options={
                "default_permissions": (),
                "constraints": [
                    models.UniqueConstraint(fields=("bucket_id", "action"), name="s3_one_schedule")
                ],
            },
        ),
        migrations.RunPython(expect_triggers, drop_triggers),
    ]
