from django.db import migrations, models


class Migration(migrations.Migration):

    dependencies = [
        ('storage', '0019_body_locations'),
    ]

    operations = [
        migrations.AddIndex(
            model_name='bucket',
            index=models.Index(fields=['name'], name='storage_bucket_name'),
        ),
    ]
