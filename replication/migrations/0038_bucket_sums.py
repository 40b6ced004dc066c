"""Sums for each bucket, and what comparisons with other regions keep."""

import django.db.models.deletion
import rs3gw.storage.fields
from django.db import migrations, models


def recompute_sums(apps, schema_editor):
    """The worker will compute the sums of the index again, in the background."""
    apps.get_model("replication", "IndexSumState").objects.all().delete()


def drop_triggers(apps, schema_editor):
    is_sqlite = schema_editor.connection.vendor == "sqlite"
    drop = "DROP TRIGGER IF EXISTS {}" if is_sqlite else "DROP FUNCTION IF EXISTS {} CASCADE"
    for table in ("objectversion", "versionattribute"):
        for event in ("insert", "delete", "update"):
            schema_editor.execute(drop.format(f"storage_{table}_bucket_sum_{event}"))
    recompute_sums(apps, schema_editor)


class Migration(migrations.Migration):
    dependencies = [
        ("replication", "0037_body_census"),
        ("storage", "0027_shared_uploads"),
    ]

    operations = [
        migrations.RunPython(recompute_sums, drop_triggers, hints={"model_name": "indexsumstate"}),
        migrations.DeleteModel(name="IndexSum"),
        migrations.CreateModel(
            name="IndexSum",
            fields=[
                (
                    "id",
                    models.BigAutoField(
                        auto_created=True, primary_key=True, serialize=False, verbose_name="ID"
                    ),
                ),
                ("bucket_id", models.BigIntegerField()),
                ("is_section", models.BooleanField()),
                ("actor", models.BigIntegerField()),
                ("number", models.BigIntegerField()),
                ("total", models.BigIntegerField()),
            ],
            options={
                "default_permissions": (),
                "indexes": [
                    models.Index(
                        fields=["actor", "is_section", "number"], name="replication_writer_sums"
                    ),
                    models.Index(
                        condition=models.Q(("total", 0)),
                        fields=["total"],
                        name="replication_no_sum",
                    ),
                ],
                "constraints": [
                    models.UniqueConstraint(
                        fields=("bucket_id", "is_section", "actor", "number"),
                        name="replication_one_sum",
                    )
                ],
            },
        ),
        migrations.CreateModel(
            name="AcceptedDifference",
            fields=[
                (
                    "id",
                    models.BigAutoField(
                        auto_created=True, primary_key=True, serialize=False, verbose_name="ID"
                    ),
                ),
                ("region", models.CharField(max_length=63)),
                ("basis", models.CharField(max_length=16)),
                ("actor", models.BigIntegerField()),
                ("span", models.BigIntegerField()),
                ("amount", models.BigIntegerField()),
                (
                    "bucket",
                    models.ForeignKey(
                        db_index=False,
                        on_delete=django.db.models.deletion.CASCADE,
                        related_name="+",
                        to="storage.bucket",
                    ),
                ),
            ],
            options={
                "default_permissions": (),
                "indexes": [
                    models.Index(fields=["region", "id"], name="replication_oldest_accepted")
                ],
                "constraints": [
                    models.UniqueConstraint(
                        fields=("bucket", "region", "actor", "span"),
                        name="replication_one_accepted",
                    )
                ],
            },
        ),
        migrations.CreateModel(
            name="ComparisonCursor",
            fields=[
                (
                    "id",
                    models.BigAutoField(
                        auto_created=True, primary_key=True, serialize=False, verbose_name="ID"
                    ),
                ),
                ("region", models.CharField(max_length=63)),
                ("basis", models.CharField(max_length=16)),
                ("key", rs3gw.storage.fields.KeyField(blank=True)),
                ("tally", models.JSONField()),
                ("left_before", models.BigIntegerField(null=True)),
                ("saved_at", models.DateTimeField()),
                (
                    "bucket",
                    models.ForeignKey(
                        db_index=False,
                        on_delete=django.db.models.deletion.CASCADE,
                        related_name="+",
                        to="storage.bucket",
                    ),
                ),
            ],
            options={
                "default_permissions": (),
                "constraints": [
                    models.UniqueConstraint(
                        fields=("bucket", "region"), name="replication_one_cursor"
                    )
                ],
            },
        ),
    ]
