"""Give their accounts to the users of IAM that nodes without IAM received, but refused."""

from django.apps.registry import Apps
from django.db import migrations


def apply_accounts(apps: Apps, schema_editor: object) -> None:
    registers = apps.get_model("replication", "Register").objects.filter(is_deleted=False)
    users = apps.get_model("s3", "S3User").objects
    for name, value in registers.filter(scope="s3_user").values_list("name", "value"):
        if "iam_account" in value:
            users.filter(user_id=name).update(account_id=value["iam_account"])


class Migration(migrations.Migration):
    dependencies = [("s3", "0008_received_limits")]

    operations = [migrations.RunPython(apply_accounts, migrations.RunPython.noop)]
