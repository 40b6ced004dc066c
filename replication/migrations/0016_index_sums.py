from django.db import migrations, models


def drop_triggers(apps, schema_editor):
    is_sqlite = schema_editor.connection.vendor == "sqlite"
    drop = "DROP TRIGGER IF EXISTS {}" if is_sqlite else "DROP FUNCTION IF EXISTS {} CASCADE"
    for table in ("objectversion", "versionattribute"):
        for event in ("insert", "delete", "update"):
            schema_editor.execute(drop.format(f"storage_{table}_sum_{event}"))


def expect_triggers(apps, schema_editor):
    """The worker will compute the sums of the index in the background.

    `replication.repair.anti_entropy.database_triggers` creates the triggers after the last migration.
    """


class Migration(migrations.Migration):
    dependencies = [
        ("replication", "0015_one_job_model"),
    ]

    operations = [
        migrations.CreateModel(
            name="IndexChange",
            fields=[
                (
                    "id",
                    models.BigAutoField(
                        auto_created=True, primary_key=True, serialize=False, verbose_name="ID"
                    ),
                ),
                ("sign", models.SmallIntegerField()),
                ("bucket_id", models.BigIntegerField()),
                ("actor", models.BigIntegerField()),
                ("seq", models.BigIntegerField()),
                ("text", models.TextField()),
            ],
            options={
                "default_permissions": (),
            },
        ),
        migrations.CreateModel(
            name="IndexSumState",
            fields=[
                (
                    "id",
                    models.BigAutoField(
                        auto_created=True, primary_key=True, serialize=False, verbose_name="ID"
                    ),
                ),
                ("revision", models.CharField(default="", max_length=32)),
                ("is_complete", models.BooleanField(default=False)),
                ("next_actor", models.BigIntegerField(default=0)),
                ("next_span", models.BigIntegerField(default=0)),
            ],
            options={
                "default_permissions": (),
            },
        ),
        migrations.CreateModel(
            name="IndexSum",
            fields=[
                (
                    "id",
                    models.BigAutoField(
                        auto_created=True, primary_key=True, serialize=False, verbose_name="ID"
                    ),
                ),
                ("actor", models.BigIntegerField()),
                ("section", models.BigIntegerField()),
                ("span", models.BigIntegerField()),
                ("total", models.BigIntegerField()),
            ],
            options={
                "default_permissions": (),
                "constraints": [
                    models.UniqueConstraint(
                        fields=("actor", "section", "span"), name="replication_one_sum_a_span"
                    )
                ],
            },
        ),
        migrations.RunPython(expect_triggers, drop_triggers),
    ]
