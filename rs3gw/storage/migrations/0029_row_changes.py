from django.db import migrations, models


def drop_triggers(apps, schema_editor):
    is_sqlite = schema_editor.connection.vendor == "sqlite"
    drop = "DROP TRIGGER IF EXISTS {}" if is_sqlite else "DROP FUNCTION IF EXISTS {} CASCADE"
    for table in schema_editor.connection.introspection.table_names():
        for event in ("update", "delete"):
            schema_editor.execute(drop.format(f"{table}_backup_{event}"))


def expect_triggers(apps, schema_editor):
    """The next backup of the region will read the whole index once more.

    `rs3gw.backup.row_changes` then creates the triggers.
    """


class Migration(migrations.Migration):

    dependencies = [
        ('storage', '0028_kept_usage'),
    ]

    operations = [
        migrations.CreateModel(
            name='RowChange',
            fields=[
                ('id', models.BigAutoField(auto_created=True, primary_key=True, serialize=False, verbose_name='ID')),
                ('source', models.SmallIntegerField()),
                ('row_id', models.BigIntegerField()),
            ],
        ),
        migrations.CreateModel(
            name='RowFollower',
            fields=[
                ('name', models.CharField(max_length=32, primary_key=True, serialize=False)),
                ('position', models.BigIntegerField()),
                ('token', models.CharField(default='', max_length=16)),
            ],
        ),
        migrations.RunPython(expect_triggers, drop_triggers),
    ]
