from django.db import migrations, models


class Migration(migrations.Migration):

    dependencies = [
        ('storage', '0020_bucket_name_index'),
    ]

    operations = [
        migrations.AddIndex(
            model_name='objectversion',
            index=models.Index(condition=models.Q(('state', 'tombstone')), fields=['bucket', 'actor', 'seq'], name='storage_ov_tombstone_dots'),
        ),
    ]
