"""Adds the table of bodies that the census has forgotten."""

from django.db import migrations, models


class Migration(migrations.Migration):

    dependencies = [
        ('replication', '0042_damage_and_progress'),
    ]

    operations = [
        migrations.CreateModel(
            name='DeletedBody',
            fields=[
                ('sha256', models.CharField(max_length=64, primary_key=True, serialize=False)),
                ('deleted_ms', models.BigIntegerField(db_index=True)),
            ],
            options={
                'default_permissions': (),
            },
        ),
    ]
