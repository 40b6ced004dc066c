from django.db import migrations, models


class Migration(migrations.Migration):
    dependencies = [
        ("replication", "0026_many_rules"),
    ]

    operations = [
        migrations.AddField(
            model_name="sitereport",
            name="summary",
            field=models.JSONField(null=True),
        ),
    ]
