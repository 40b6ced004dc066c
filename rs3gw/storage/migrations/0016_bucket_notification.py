from django.db import migrations, models


class Migration(migrations.Migration):

    dependencies = [
        ('storage', '0015_history'),
    ]

    operations = [
        migrations.AddField(
            model_name='bucket',
            name='notification',
            field=models.TextField(blank=True, db_default='', default='', editable=False),
        ),
    ]
