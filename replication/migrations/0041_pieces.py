from django.db import migrations, models


class Migration(migrations.Migration):

    dependencies = [
        ('replication', '0040_accepted_until'),
    ]

    operations = [
        migrations.AddField(
            model_name='copygroup',
            name='large_bodies',
            field=models.BigIntegerField(db_default=0),
        ),
        migrations.AddField(
            model_name='copygroup',
            name='large_bytes',
            field=models.BigIntegerField(db_default=0),
        ),
        migrations.AddField(
            model_name='regionbody',
            name='holdings',
            field=models.TextField(db_default=''),
        ),
        migrations.AlterField(
            model_name='dropmark',
            name='sha256',
            field=models.CharField(max_length=72, primary_key=True, serialize=False),
        ),
    ]
