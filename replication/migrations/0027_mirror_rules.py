from django.db import migrations, models


class Migration(migrations.Migration):

    dependencies = [
        ('replication', '0026_many_rules'),
    ]

    operations = [
        migrations.AddField(
            model_name='bucketreplicationconfig',
            name='is_mirror',
            field=models.BooleanField(db_default=False, default=False, editable=False, help_text='A mirror keeps this rule; it cannot be deleted or narrowed.', verbose_name='part of a mirror'),
        ),
    ]
