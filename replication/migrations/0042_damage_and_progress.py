from django.db import migrations, models


class Migration(migrations.Migration):

    dependencies = [
        ('replication', '0041_pieces'),
    ]

    operations = [
        migrations.AddField(
            model_name='healingitem',
            name='damaged_files',
            field=models.TextField(editable=False, null=True),
        ),
        migrations.AddField(
            model_name='healingjob',
            name='advanced_at',
            field=models.DateTimeField(editable=False, null=True),
        ),
    ]
