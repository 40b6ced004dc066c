from django.db import migrations, models


class Migration(migrations.Migration):

    dependencies = [
        ('replication', '0019_storage_classes'),
    ]

    operations = [
        migrations.AddField(
            model_name='bucketreplicationconfig',
            name='read_through',
            field=models.BooleanField(db_default=False, default=False, help_text='Clients of that region can read objects that have not arrived there yet.'),
        ),
        migrations.AddField(
            model_name='replicationregion',
            name='read_through_buckets',
            field=models.JSONField(editable=False, help_text='Buckets here that its rules let read from there.', null=True),
        ),
    ]
