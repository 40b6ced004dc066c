"""Lets the nodes share a bandwidth limit. The limits that exist remain limits for each node."""

from django.db import migrations, models


def keep_limits_per_node(apps, schema_editor):
    limits = apps.get_model("replication", "BandwidthLimit").objects
    limits.using(schema_editor.connection.alias).exclude(bytes_per_second=0, schedule=[]).update(
        per_node=True
    )


def keep_rule_limits_per_node(apps, schema_editor):
    rules = apps.get_model("replication", "BucketReplicationConfig").objects
    rules.using(schema_editor.connection.alias).exclude(
        bandwidth_bytes_per_second=0, schedule=[]
    ).update(limit_per_node=True)


class Migration(migrations.Migration):

    dependencies = [
        ('replication', '0046_links_in_memory'),
    ]

    operations = [
        migrations.AddField(
            model_name='bandwidthlimit',
            name='per_node',
            field=models.BooleanField(db_default=False, default=False, help_text='Each node may send as much as the limit. Otherwise the nodes share it.', verbose_name='for each node'),
        ),
        migrations.AddField(
            model_name='bucketreplicationconfig',
            name='limit_per_node',
            field=models.BooleanField(db_default=False, default=False, help_text='Each node may send as much as the limit. The nodes share a new limit otherwise.', verbose_name='limit for each node'),
        ),
        migrations.AlterField(
            model_name='bandwidthlimit',
            name='scope',
            field=models.CharField(choices=[('node', 'To all regions'), ('region', 'To one region'), ('bucket', 'Objects of one bucket'), ('rule', 'A rule: lifted here, set in the rule')], max_length=6, verbose_name='holds for'),
        ),
        migrations.RunPython(
            keep_limits_per_node, migrations.RunPython.noop, hints={"model_name": "bandwidthlimit"}
        ),
        migrations.RunPython(
            keep_rule_limits_per_node,
            migrations.RunPython.noop,
            hints={"model_name": "bucketreplicationconfig"},
        ),
    ]
