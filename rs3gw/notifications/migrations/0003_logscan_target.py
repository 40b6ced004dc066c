"""Lets a scan of the log name the target whose arrival caused it."""

from django.db import migrations, models


class Migration(migrations.Migration):
    dependencies = [("notifications", "0002_formats_and_recovery")]

    operations = [
        migrations.AddField("logscan", "target", models.TextField(default="", db_default="")),
    ]
