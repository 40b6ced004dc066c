"""A job keeps what the other region has answered about its current bucket."""

from django.db import migrations, models


class Migration(migrations.Migration):
    dependencies = [("replication", "0033_round_trips")]

    operations = [
        migrations.AddField(
            model_name="copyjob",
            name="tally",
            field=models.JSONField(db_default={}, default=dict, editable=False),
        ),
    ]
