from django.db import migrations, models


class Migration(migrations.Migration):

    dependencies = [
        ('replication', '0038_bucket_sums'),
    ]

    operations = [
        migrations.AddField(
            model_name='healingjob',
            name='budget_used',
            field=models.JSONField(db_default={}, default=dict, editable=False),
        ),
    ]
