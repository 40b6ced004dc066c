"""Adds the format and token of a target, and the search for missed events."""

from django.db import migrations, models


class Migration(migrations.Migration):
    dependencies = [("notifications", "0001_initial")]

    operations = [
        migrations.CreateModel(
            name="LogScan",
            fields=[
                (
                    "id",
                    models.BigAutoField(
                        auto_created=True, primary_key=True, serialize=False, verbose_name="ID"
                    ),
                ),
                ("bucket", models.TextField()),
                ("since_hlc", models.BigIntegerField()),
                ("after_id", models.BigIntegerField(default=0)),
                ("last_id", models.BigIntegerField()),
            ],
        ),
        migrations.AddField(
            "notificationtarget", "sealed_token", models.TextField(default="", db_default="")
        ),
        migrations.AddField(
            "notificationtarget",
            "message_format",
            models.CharField(max_length=16, default="s3", db_default="s3"),
        ),
        migrations.AddField(
            "notificationtarget", "recovered", models.BigIntegerField(default=0, db_default=0)
        ),
        migrations.AddField(
            "notificationtarget", "sent_early", models.BigIntegerField(default=0, db_default=0)
        ),
    ]
