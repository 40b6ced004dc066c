from django.db import migrations, models


class Migration(migrations.Migration):

    dependencies = [
        ('replication', '0028_region_summary'),
    ]

    operations = [
        migrations.AddField(
            model_name='healingjob',
            name='disk',
            field=models.CharField(blank=True, db_default='', default='', max_length=16),
        ),
        migrations.AddField(
            model_name='healingjob',
            name='limit_bytes_per_second',
            field=models.BigIntegerField(db_default=0, default=0, verbose_name='limit'),
        ),
    ]
