from django.db import migrations, models


class Migration(migrations.Migration):

    dependencies = [
        ("replication", "0039_scrub_budget"),
    ]

    operations = [
        migrations.AddField(
            model_name="accepteddifference",
            name="until_ms",
            field=models.BigIntegerField(default=0),
        ),
    ]
