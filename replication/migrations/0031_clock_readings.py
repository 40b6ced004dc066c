"""A node records the jumps of its clock."""

from django.db import migrations, models


class Migration(migrations.Migration):
    dependencies = [
        ("replication", "0030_unchanged_until"),
    ]

    operations = [
        migrations.CreateModel(
            name="ClockReading",
            fields=[
                (
                    "id",
                    models.BigAutoField(
                        auto_created=True, primary_key=True, serialize=False, verbose_name="ID"
                    ),
                ),
                ("boot_id", models.CharField(max_length=64)),
                ("uptime_ms", models.BigIntegerField()),
                ("wall_ms", models.BigIntegerField()),
                ("newest_hlc", models.BigIntegerField()),
                ("is_set_back", models.BooleanField(default=False)),
                ("unchecked_since_ms", models.BigIntegerField(default=0)),
            ],
            options={
                "default_permissions": (),
            },
        ),
    ]
