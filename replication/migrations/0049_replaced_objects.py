"""Adds the table of objects whose successors may lack their copies."""

import rs3gw.storage.fields
from django.db import migrations, models


class Migration(migrations.Migration):

    dependencies = [
        ('replication', '0048_what_rules_owe'),
    ]

    operations = [
        migrations.CreateModel(
            name='ReplacedObject',
            fields=[
                ('id', models.BigAutoField(auto_created=True, primary_key=True, serialize=False, verbose_name='ID')),
                ('key', rs3gw.storage.fields.KeyField(db_index=True)),
                ('bucket_incarnation', models.CharField(max_length=36)),
                ('entry', models.JSONField()),
                ('tier', models.TextField(blank=True)),
                ('is_in_index', models.BooleanField()),
                ('replaced_at', models.DateTimeField()),
            ],
            options={
                'default_permissions': (),
            },
        ),
    ]
