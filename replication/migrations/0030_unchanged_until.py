"""Samples and comparisons record until when nothing has changed."""

from django.db import migrations, models


class Migration(migrations.Migration):
    dependencies = [
        ("replication", "0029_jobs_of_disks"),
    ]

    operations = [
        migrations.AddField(
            model_name="comparison",
            name="confirmed_at",
            field=models.DateTimeField(blank=True, db_default=None, editable=False, null=True),
        ),
        migrations.AddField(
            model_name="copyjob",
            name="confirmed_at",
            field=models.DateTimeField(blank=True, db_default=None, editable=False, null=True),
        ),
        migrations.AddField(
            model_name="nodesample",
            name="quiet_until",
            field=models.DateTimeField(blank=True, db_default=None, null=True),
        ),
    ]
