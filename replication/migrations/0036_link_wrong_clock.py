"""A link knows whether a wrong clock has opened its breaker."""

from django.db import migrations, models


class Migration(migrations.Migration):
    dependencies = [("replication", "0035_kept_deletes")]

    operations = [
        migrations.AddField(
            model_name="peerlink",
            name="has_wrong_clock",
            field=models.BooleanField(db_default=False, default=False),
        ),
    ]
