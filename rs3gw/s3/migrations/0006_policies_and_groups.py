from django.db import migrations, models


class Migration(migrations.Migration):

    dependencies = [
        ('s3', '0005_quotas'),
    ]

    operations = [
        migrations.CreateModel(
            name='S3Group',
            fields=[
                ('id', models.BigAutoField(auto_created=True, primary_key=True, serialize=False, verbose_name='ID')),
                ('name', models.CharField(max_length=128, unique=True)),
                ('attached_policies', models.JSONField(blank=True, default=list)),
                ('is_enabled', models.BooleanField(default=True, help_text='The policies of a disabled group do not apply.', verbose_name='enabled')),
            ],
            options={
                'verbose_name': 'group',
                'ordering': ['name'],
            },
        ),
        migrations.CreateModel(
            name='S3Policy',
            fields=[
                ('id', models.BigAutoField(auto_created=True, primary_key=True, serialize=False, verbose_name='ID')),
                ('name', models.CharField(max_length=128, unique=True)),
                ('document', models.TextField()),
            ],
            options={
                'verbose_name': 'policy',
                'verbose_name_plural': 'policies',
                'ordering': ['name'],
            },
        ),
        migrations.AddField(
            model_name='accesskey',
            name='policy',
            field=models.TextField(blank=True, db_default='', default=''),
        ),
        migrations.AddField(
            model_name='s3user',
            name='attached_policies',
            field=models.JSONField(blank=True, db_default=[], default=list),
        ),
        migrations.AddField(
            model_name='s3user',
            name='groups',
            field=models.JSONField(blank=True, db_default=[], default=list),
        ),
    ]
