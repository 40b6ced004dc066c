import django.core.validators
from django.db import migrations, models


class Migration(migrations.Migration):

    dependencies = [
        ('replication', '0024_refused_buckets'),
    ]

    operations = [
        migrations.AddField(
            model_name='storageclass',
            name='endpoint_class',
            field=models.CharField(blank=True, db_default='', default='', help_text="The endpoint's own class for objects that move from now on, such as STANDARD_IA or GLACIER_IR at Amazon. Empty for its default.", max_length=32, validators=[django.core.validators.RegexValidator('^[A-Z][A-Z0-9_-]*\\Z', 'Use capital letters, digits, _ and -.')], verbose_name='class at the endpoint'),
        ),
    ]
