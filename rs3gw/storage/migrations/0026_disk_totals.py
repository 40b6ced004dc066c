from django.db import migrations, models


def drop_triggers(apps, schema_editor):
    is_sqlite = schema_editor.connection.vendor == "sqlite"
    drop = "DROP TRIGGER IF EXISTS {}" if is_sqlite else "DROP FUNCTION IF EXISTS {} CASCADE"
    for event in ("insert", "delete", "update"):
        schema_editor.execute(drop.format(f"storage_bodylocation_total_{event}"))


def expect_triggers(apps, schema_editor):
    """The worker will record and count this node's files in the background.

    `rs3gw.storage.disks.disk_totals` creates the triggers after the last migration.
    """


class Migration(migrations.Migration):

    dependencies = [
        ('storage', '0025_kept_deletes'),
    ]

    operations = [
        migrations.CreateModel(
            name='LocationFill',
            fields=[
                ('disk', models.CharField(max_length=16, primary_key=True, serialize=False)),
                ('prefixes', models.TextField(blank=True, default='')),
                ('digits', models.CharField(blank=True, default='', max_length=16)),
                ('blind_until', models.FloatField(default=0.0)),
            ],
            options={
                'default_permissions': (),
            },
        ),
        migrations.CreateModel(
            name='DiskTotal',
            fields=[
                ('id', models.BigAutoField(auto_created=True, primary_key=True, serialize=False, verbose_name='ID')),
                ('disk', models.CharField(max_length=16)),
                ('digit', models.CharField(max_length=1)),
                ('writer', models.IntegerField()),
                ('bodies', models.BigIntegerField()),
                ('size_bytes', models.BigIntegerField()),
                ('changed_ms', models.BigIntegerField()),
            ],
            options={
                'default_permissions': (),
                'constraints': [models.UniqueConstraint(fields=('disk', 'digit', 'writer'), name='storage_one_total')],
            },
        ),
        migrations.RunPython(expect_triggers, drop_triggers),
    ]
