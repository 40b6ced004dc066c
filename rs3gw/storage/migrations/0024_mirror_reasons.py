from django.db import migrations, models


class Migration(migrations.Migration):

    dependencies = [
        ('storage', '0023_unknown_files'),
    ]

    operations = [
        migrations.AddField(
            model_name='bucket',
            name='mirror_reasons',
            field=models.TextField(blank=True, db_default='', default='', editable=False),
        ),
    ]
