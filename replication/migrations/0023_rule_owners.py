from django.db import migrations, models


class Migration(migrations.Migration):

    dependencies = [
        ('replication', '0022_grants'),
    ]

    operations = [
        migrations.AddField(
            model_name='bucketreplicationconfig',
            name='owner',
            field=models.CharField(blank=True, db_default='', default='', editable=False, help_text='The account whose bucket it was made for; empty until there is such a bucket.', max_length=80),
        ),
    ]
