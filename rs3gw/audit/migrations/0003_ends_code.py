"""The ends of the audit log get a code of their own."""

from typing import Any

from django.db import migrations, models

from rs3gw.audit.services import ends_code, key_of


def prove(apps: Any, schema_editor: Any) -> None:
    """Vouch for the ends of a log that was begun without."""
    for chain in apps.get_model("audit", "AuditChain").objects.all():
        chain.ends_code = ends_code(key_of(chain), chain)
        chain.save()


class Migration(migrations.Migration):
    """A column with a default, which running processes without it do not mind."""

    dependencies = [("audit", "0002_sealed_key")]

    operations = [
        migrations.AddField(
            model_name="auditchain",
            name="ends_code",
            field=models.CharField(blank=True, default="", max_length=64),
        ),
        migrations.RunPython(prove, migrations.RunPython.noop),
    ]
