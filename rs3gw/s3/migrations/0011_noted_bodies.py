import rs3gw.storage.fields
from django.db import migrations, models


def drop_triggers(apps, schema_editor):
    is_sqlite = schema_editor.connection.vendor == "sqlite"
    drop = "DROP TRIGGER IF EXISTS {}" if is_sqlite else "DROP FUNCTION IF EXISTS {} CASCADE"
    for name in (
        "replication_bodychange_tier_delete",
        "storage_objectversion_tier_delete",
        "storage_versionattribute_tier_update",
    ):
        schema_editor.execute(drop.format(name))


def expect_triggers(apps, schema_editor):
    """Storage classes will follow changes, instead of listing their endpoint every hour."""


class Migration(migrations.Migration):
    dependencies = [
        ("replication", "0037_body_census"),
        ("s3", "0010_lifecycle_schedules"),
    ]

    operations = [
        migrations.CreateModel(
            name="ClassCheck",
            fields=[
                ("place", models.CharField(max_length=16, primary_key=True, serialize=False)),
                ("position", rs3gw.storage.fields.KeyField(default="")),
                ("size_bytes", models.BigIntegerField(null=True)),
            ],
            options={
                "default_permissions": (),
            },
        ),
        migrations.CreateModel(
            name="NotedBody",
            fields=[
                (
                    "id",
                    models.BigAutoField(
                        auto_created=True, primary_key=True, serialize=False, verbose_name="ID"
                    ),
                ),
                ("place", models.CharField(max_length=16)),
                ("sha256", models.CharField(max_length=64)),
            ],
            options={
                "default_permissions": (),
                "indexes": [
                    models.Index(fields=["place", "id"], name="s3_notes_in_order"),
                    models.Index(fields=["place", "sha256"], name="s3_notes_of_body"),
                ],
            },
        ),
        migrations.RunPython(expect_triggers, drop_triggers),
    ]
