from django.db import migrations, models


class Migration(migrations.Migration):

    dependencies = [
        ('storage', '0018_version_indexes'),
    ]

    operations = [
        migrations.CreateModel(
            name='BodyLocation',
            fields=[
                ('sha256', models.CharField(max_length=64, primary_key=True, serialize=False)),
                ('disk', models.CharField(max_length=16)),
                ('size_bytes', models.BigIntegerField()),
            ],
            options={
                'indexes': [models.Index(fields=['disk', 'sha256'], name='storage_bodies_of_disk')],
            },
        ),
    ]
