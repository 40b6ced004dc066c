from django.db import migrations, models


class Migration(migrations.Migration):

    dependencies = [
        ('storage', '0013_quotas'),
    ]

    operations = [
        migrations.AddField(
            model_name='bucket',
            name='writes_held_for',
            field=models.TextField(blank=True, db_default='', default='', editable=False),
        ),
    ]
