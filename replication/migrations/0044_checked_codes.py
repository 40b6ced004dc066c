"""Adds the table of bodies whose pieces were just checked."""

from django.db import migrations, models


class Migration(migrations.Migration):

    dependencies = [
        ('replication', '0043_deleted_bodies'),
    ]

    operations = [
        migrations.CreateModel(
            name='CheckedCode',
            fields=[
                ('sha256', models.CharField(max_length=64, primary_key=True, serialize=False)),
                ('k', models.SmallIntegerField()),
                ('checked_ms', models.BigIntegerField(db_index=True)),
            ],
            options={
                'default_permissions': (),
            },
        ),
    ]
