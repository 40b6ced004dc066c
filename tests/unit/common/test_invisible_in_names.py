"""The refusal of a name says which invisible character is in it, and where."""

import pytest
from django.core.exceptions import ValidationError

from replication.models import ReplicationRegion, StorageClass
from rs3gw.backup_status.core import backup_plans
from rs3gw.common.errors import Rs3gwError
from rs3gw.kms.core import key_names
from rs3gw.notifications.core import target_settings
from rs3gw.s3.accounts.core import checks
from rs3gw.setup.core import choices
from rs3gw.storage.core.bucket_name_rules import check_new_bucket_name

CHECKS = [
    check_new_bucket_name,
    checks.user_id_problem,
    checks.display_name_problem,
    checks.policy_name_problem,
    checks.group_name_problem,
    checks.access_key_id_problem,
    choices.checked_name,
    key_names.check_name,
    backup_plans.check_name,
    lambda name: key_names.check_aliases(["fine", name]),
    lambda name: target_settings.validate_settings(name, {}),
    *(model._meta.get_field("name").run_validators for model in (ReplicationRegion, StorageClass)),
]


def refusal(check, name):
    try:
        return check(name)
    except (Rs3gwError, ValidationError, ValueError) as error:
        return str(error)


@pytest.mark.parametrize("check", CHECKS)
def test_refusal_names_the_invisible_character(check):
    assert "Character 3 is the invisible U+00A0 NO-BREAK SPACE." in refusal(check, "my\xa0name")
    assert "Character 5 is the invisible U+200B ZERO WIDTH SPACE." in refusal(check, "name\u200b")
    assert "invisible" not in refusal(check, "x" * 300)
