from django.db import migrations, models


class Migration(migrations.Migration):

    dependencies = [
        ('replication', '0032_absent_changes'),
    ]

    operations = [
        migrations.AddField(
            model_name='linkcanary',
            name='round_trip_ms',
            field=models.FloatField(blank=True, null=True),
        ),
    ]
