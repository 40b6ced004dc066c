"""Apply the policies of users and keys that nodes received before it, but only stored."""

from django.apps.registry import Apps
from django.db import migrations


def apply_limits(apps: Apps, schema_editor: object) -> None:
    registers = apps.get_model("replication", "Register").objects.filter(is_deleted=False)
    for name, value in registers.filter(scope="s3_user").values_list("name", "value"):
        if "limited_account" in value:
            apps.get_model("s3", "S3User").objects.filter(user_id=name).update(
                account_id=value["limited_account"],
                attached_policies=value.get("attached_policies", []),
                groups=value.get("groups", []),
            )
    for name, value in registers.filter(scope="access_key").values_list("name", "value"):
        if "limited_owner" in value:
            apps.get_model("s3", "AccessKey").objects.filter(access_key_id=name).update(
                owner=value["limited_owner"], policy=value["policy"]
            )


class Migration(migrations.Migration):
    dependencies = [("replication", "0001_initial"), ("s3", "0007_sessions")]

    operations = [migrations.RunPython(apply_limits, migrations.RunPython.noop)]
