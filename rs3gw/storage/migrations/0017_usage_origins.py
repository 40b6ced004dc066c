from django.db import migrations, models


class Migration(migrations.Migration):

    dependencies = [
        ('storage', '0016_bucket_notification'),
    ]

    operations = [
        migrations.AddField(
            model_name='bucketusage',
            name='local_version_count',
            field=models.BigIntegerField(db_default=0, default=0),
        ),
        migrations.AddField(
            model_name='bucketusage',
            name='source_region',
            field=models.TextField(blank=True, db_default='', default=''),
        ),
        migrations.AddField(
            model_name='bucketusage',
            name='counted_origins',
            field=models.JSONField(blank=True, null=True),
        ),
        # Count every bucket again, to fill the new columns.
        migrations.RunSQL(
            'UPDATE storage_bucketusage SET through_id = 0',
            reverse_sql=migrations.RunSQL.noop,
            hints={'model_name': 'bucketusage'},
        ),
    ]
