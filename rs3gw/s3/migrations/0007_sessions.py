from django.db import migrations, models


class Migration(migrations.Migration):

    dependencies = [
        ('s3', '0006_policies_and_groups'),
    ]

    operations = [
        migrations.CreateModel(
            name='S3Session',
            fields=[
                ('id', models.BigAutoField(auto_created=True, primary_key=True, serialize=False, verbose_name='ID')),
                ('access_key_id', models.CharField(max_length=20)),
                ('user_id', models.CharField(max_length=255)),
                ('display_name', models.CharField(blank=True, max_length=128)),
                ('expires_at', models.DateTimeField(db_index=True)),
                ('content', models.JSONField()),
            ],
        ),
    ]
