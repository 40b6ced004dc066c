from django.db import migrations, models


class Migration(migrations.Migration):

    dependencies = [
        ('storage', '0030_pieces'),
    ]

    operations = [
        migrations.CreateModel(
            name='DiskStamp',
            fields=[
                ('disk', models.CharField(max_length=16, primary_key=True, serialize=False)),
                ('written', models.BigIntegerField()),
                ('issued', models.BigIntegerField()),
                ('noticed', models.BigIntegerField()),
                ('contents', models.TextField(blank=True)),
            ],
            options={
                'default_permissions': (),
            },
        ),
        migrations.AddField(
            model_name='locationfill',
            name='returned_ms',
            field=models.BigIntegerField(db_default=0, default=0),
        ),
    ]
