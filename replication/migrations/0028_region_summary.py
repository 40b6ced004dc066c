from django.db import migrations, models


class Migration(migrations.Migration):
    dependencies = [
        ('replication', '0027_mirror_rules'),
    ]

    operations = [
        migrations.AddField(
            model_name="sitereport",
            name="summary",
            field=models.JSONField(null=True),
        ),
    ]
