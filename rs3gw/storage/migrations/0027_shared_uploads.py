from django.db import migrations, models


class Migration(migrations.Migration):

    dependencies = [
        ('storage', '0026_disk_totals'),
    ]

    operations = [
        migrations.AddField(
            model_name='multipartupload',
            name='ended_with',
            field=models.JSONField(blank=True, null=True),
        ),
        migrations.AddField(
            model_name='multipartupload',
            name='sent_through',
            field=models.JSONField(blank=True, null=True),
        ),
        migrations.AddField(
            model_name='multipartupload',
            name='sent_to',
            field=models.BigIntegerField(blank=True, db_index=True, null=True),
        ),
        migrations.AddField(
            model_name='uploadpart',
            name='copies',
            field=models.IntegerField(blank=True, null=True),
        ),
    ]
