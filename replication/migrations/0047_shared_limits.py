"""Lets the nodes share a bandwidth limit. The limits that exist remain limits for each node."""

from django.db import migrations, models


def shared_by_upgraded_nodes(apps, alias, field, **which):
    """Return the names of the registers in which a node that was upgraded earlier shares a limit."""
    registers = apps.get_model("replication", "Register").objects.using(alias).filter(**which)
    return [name for name, value in registers.values_list("name", "value") if (value or {}).get(field) is False]


def keep_limits_per_node(apps, schema_editor):
    alias = schema_editor.connection.alias
    limits = apps.get_model("replication", "BandwidthLimit").objects.using(alias)
    limits.exclude(bytes_per_second=0, schedule=[]).update(per_node=True)
    for register in shared_by_upgraded_nodes(apps, alias, "per_node", scope="bandwidth"):
        scope, _, name = register.partition("/")
        limits.filter(scope=scope, name=name).update(per_node=False)


def keep_rule_limits_per_node(apps, schema_editor):
    alias = schema_editor.connection.alias
    rules = apps.get_model("replication", "BucketReplicationConfig").objects.using(alias)
    rules.exclude(bandwidth_bytes_per_second=0, schedule=[]).update(limit_per_node=True)
    # The rules that a paired region shares are in registers named `shared:REGION/rule/NAME`.
    for which in ({"scope": "rule"}, {"scope__startswith": "shared:", "name__startswith": "rule/"}):
        for register in shared_by_upgraded_nodes(apps, alias, "limit_per_node", **which):
            rules.filter(name=register.rpartition("/")[2]).update(limit_per_node=False)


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
