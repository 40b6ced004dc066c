"""Adds the records of what a node has taken over from MinIO's drives."""

import rs3gw.storage.fields
from django.db import migrations, models


class Migration(migrations.Migration):

    dependencies = [
        ('replication', '0044_checked_codes'),
    ]

    operations = [
        migrations.CreateModel(
            name='TakenBucket',
            fields=[
                ('name', models.CharField(max_length=63, primary_key=True, serialize=False)),
                ('stage', models.CharField(choices=[('unchecked', 'Unchecked'), ('walked', 'Walked'), ('checked', 'Checked')], max_length=9)),
                ('earlier_import', models.JSONField(default=dict)),
                ('cursor_key', rs3gw.storage.fields.KeyField(blank=True, default='')),
            ],
            options={
                'default_permissions': (),
            },
        ),
        migrations.CreateModel(
            name='TakenVersion',
            fields=[
                ('id', models.BigAutoField(auto_created=True, primary_key=True, serialize=False, verbose_name='ID')),
                ('bucket', models.CharField(max_length=63)),
                ('key', rs3gw.storage.fields.KeyField()),
                ('version_id', models.CharField(blank=True, max_length=64)),
                ('modified_ms', models.BigIntegerField()),
                ('etag', models.CharField(blank=True, max_length=40)),
                ('size_bytes', models.BigIntegerField()),
                ('state', models.CharField(choices=[('verified', 'match what MinIO recorded when they were written'), ('repaired', 'were wrong or missing here, and were fetched again and verified'), ('replaced', 'were deleted or overwritten by clients here'), ('unverified', 'are here, but nothing that MinIO recorded can verify their bytes'), ('missing', 'could not be copied'), ('wrong', 'have wrong bytes here, and are not served'), ('unexplained', 'are not here, and it is unknown whether clients deleted them')], max_length=11)),
                ('is_removed', models.BooleanField(default=False)),
            ],
            options={
                'default_permissions': (),
                'indexes': [models.Index(fields=['state', 'etag'], name='replication_taken_state')],
                'constraints': [models.UniqueConstraint(fields=('bucket', 'key', 'version_id'), name='replication_taken_once')],
            },
        ),
    ]
