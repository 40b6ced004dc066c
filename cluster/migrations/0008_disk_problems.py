from django.db import migrations, models


class Migration(migrations.Migration):

    dependencies = [
        ('cluster', '0007_rotated_secrets'),
    ]

    operations = [
        migrations.AddField(
            model_name='node',
            name='disk_problems',
            field=models.JSONField(blank=True, editable=False, null=True),
        ),
    ]
