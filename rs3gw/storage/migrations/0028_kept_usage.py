import django.db.models.deletion
from django.db import migrations, models


def drop_triggers(apps, schema_editor):
    is_sqlite = schema_editor.connection.vendor == "sqlite"
    drop = "DROP TRIGGER IF EXISTS {}" if is_sqlite else "DROP FUNCTION IF EXISTS {} CASCADE"
    for event in ("insert", "delete", "update"):
        schema_editor.execute(drop.format(f"storage_objectversion_usage_{event}"))


def expect_triggers(apps, schema_editor):
    """The worker will count the objects of all buckets once, in the background.

    `rs3gw.storage.usage_recount` creates the triggers after the last migration.
    """


class Migration(migrations.Migration):

    dependencies = [
        ('storage', '0027_shared_uploads'),
    ]

    operations = [
        migrations.CreateModel(
            name='UsageState',
            fields=[
                ('id', models.BigAutoField(auto_created=True, primary_key=True, serialize=False, verbose_name='ID')),
                ('revision', models.BigIntegerField(default=0)),
                ('is_filling', models.BooleanField(default=False)),
                ('next_span', models.BigIntegerField(default=0)),
                ('next_bucket', models.BigIntegerField(null=True)),
                ('turn_at', models.DateTimeField()),
                ('turn_rows', models.BigIntegerField(default=0)),
                ('ended_at', models.DateTimeField(null=True)),
            ],
            options={
                'default_permissions': (),
            },
        ),
        migrations.CreateModel(
            name='UsageChange',
            fields=[
                ('id', models.BigAutoField(auto_created=True, primary_key=True, serialize=False, verbose_name='ID')),
                ('bucket_id', models.BigIntegerField()),
                ('span', models.BigIntegerField()),
                ('kind', models.IntegerField()),
                ('writer', models.IntegerField()),
                ('origin', models.TextField()),
                ('versions', models.BigIntegerField()),
                ('size_bytes', models.BigIntegerField()),
                ('first_hlc', models.BigIntegerField()),
                ('removals', models.BigIntegerField()),
            ],
            options={
                'default_permissions': (),
                'constraints': [models.UniqueConstraint(fields=('bucket_id', 'span', 'kind', 'writer', 'origin'), name='storage_one_usage_change')],
            },
        ),
        migrations.CreateModel(
            name='UsageSum',
            fields=[
                ('id', models.BigAutoField(auto_created=True, primary_key=True, serialize=False, verbose_name='ID')),
                ('span', models.BigIntegerField(db_index=True)),
                ('tally', models.TextField()),
                ('bucket', models.ForeignKey(db_constraint=False, db_index=False, on_delete=django.db.models.deletion.CASCADE, related_name='sums', to='storage.bucket')),
            ],
            options={
                'default_permissions': (),
                'constraints': [models.UniqueConstraint(fields=('bucket', 'span'), name='storage_one_usage_sum')],
            },
        ),
        migrations.RunPython(expect_triggers, drop_triggers),
    ]
