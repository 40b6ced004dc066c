"""Gives rules a past and the option `expiries`. Stored rules keep what they mean."""

from django.db import migrations, models

from replication.core.rule_options import stored_options
from replication.core.rules import Rule


def take_from_registers(apps, schema_editor):
    """A node that was upgraded earlier may have written both fields, and a later save dropped them."""
    alias = schema_editor.connection.alias
    registers = apps.get_model("replication", "Register").objects.using(alias)
    rules = apps.get_model("replication", "BucketReplicationConfig").objects.using(alias)
    for row in rules.values():
        name, home = row["name"], row["home"]
        where = (
            {"scope": f"shared:{home}", "name": f"rule/{name}"}
            if home
            else {"scope": "rule", "name": name}
        )
        register = registers.filter(**where).first()
        written = (register and register.value) or {}
        if written and "past" not in written:
            earlier = register.revisions.filter(
                value__has_key="past", value__created_ms=written.get("created_ms")
            )
            written = earlier.order_by("hlc").values_list("value", flat=True).last() or written
        value = {**row, "region": ""}
        for field in ("expiries", "past"):
            del value[field]
            if field in written:
                value[field] = written[field]
        rules.filter(pk=row["id"]).update(
            expiries=stored_options(name, value)["expiries"],
            past=Rule.from_json(name, value).past.to_json(),
        )


class Migration(migrations.Migration):
    dependencies = [
        ("replication", "0047_shared_limits"),
    ]

    operations = [
        migrations.AddField(
            model_name="bucketreplicationconfig",
            name="expiries",
            field=models.BooleanField(
                db_default=False,
                default=False,
                help_text="What lifecycle rules and history delete here is deleted there too, as far as the rule copies deletes.",
            ),
        ),
        migrations.AddField(
            model_name="bucketreplicationconfig",
            name="past",
            field=models.JSONField(db_default={}, default=dict, editable=False),
        ),
        migrations.RunPython(
            take_from_registers,
            migrations.RunPython.noop,
            hints={"model_name": "bucketreplicationconfig"},
        ),
    ]
