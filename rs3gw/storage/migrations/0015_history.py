from django.db import migrations, models


class Migration(migrations.Migration):

    dependencies = [
        ('storage', '0014_write_holds'),
    ]

    operations = [
        migrations.AddField(
            model_name='bucket',
            name='history',
            field=models.TextField(blank=True, db_default='', default='', editable=False),
        ),
    ]
