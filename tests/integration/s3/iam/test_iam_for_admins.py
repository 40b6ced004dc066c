"""What IAM has made, in the admin, REST, the configuration file and the audit log."""

import pytest
from django.urls import reverse

from rs3gw.audit.models import AuditEntry
from rs3gw.config import services as config
from rs3gw.s3.accounts import groups_and_policies, users
from rs3gw.s3.models import S3Group, S3Policy, S3User
from tests.integration.s3.iam.iam_clients import BUILT_IN, as_user, new_policy, new_user, number_of
from tests.integration.s3.sample_policies import READ, WRITE, outcome


@pytest.fixture
def exported(iam):
    """The configuration before IAM adds to it, also to a user of the admin."""
    groups_and_policies.put_policy("global", READ)
    users.create_user(user_id="shop", account_id="root")
    before = config.export()
    new_user(iam, "ci")
    iam.create_group(GroupName="apps")
    iam.put_group_policy(GroupName="apps", PolicyName="upload", PolicyDocument=WRITE)
    iam.create_access_key()
    arns = new_policy(iam, "read", READ), f"{BUILT_IN}IAMReadOnlyAccess"
    for name in ("ci", "shop"):
        iam.create_access_key(UserName=name)
        iam.add_user_to_group(GroupName="apps", UserName=name)
        iam.put_user_policy(UserName=name, PolicyName="own", PolicyDocument=READ)
        for arn in arns:
            iam.attach_user_policy(UserName=name, PolicyArn=arn)
    return before


def test_configuration_file_leaves_it_alone(exported, iam):
    assert config.export() == exported
    assert not config.plan(exported, is_pruning=True).changes

    exported["users"]["shop"]["attached_policies"] = ["global"]
    config.apply(config.plan(exported, is_pruning=True), secret_of={}.get, author="")

    assert config.export() == exported
    assert len(iam.list_attached_user_policies(UserName="shop")["AttachedPolicies"]) == 2


def test_admin_and_rest_show_its_names(exported, iam, api, console):
    user, group = S3User.objects.get(display_name="ci"), S3Group.objects.get()
    managed = S3Policy.objects.exclude(name="global").get()

    for page, arguments, text in (
        ("access", [], "group apps (IAM of root)"),
        ("s3_s3policy_changelist", [], "read (IAM of root)"),
        ("s3_s3policy_change", [managed.pk], "s3:GetObject"),
        ("s3_s3group_changelist", [], "upload (inline)"),
        ("s3_s3group_change", [group.pk], "s3:PutObject"),
        ("s3_s3user_change", [user.pk], "IAMReadOnlyAccess"),
    ):
        assert text in console.get(reverse(f"admin:{page}", args=arguments)).text, page
    assert (
        iam.get_user(UserName="ci")["User"]["Arn"]
        in console.get(reverse("admin:access-user"), {"user": user.user_id}).text
    )
    assert api.get(f"/api/s3-users/{user}/").json()["account_number"] == number_of(iam)
    assert api.get(f"/api/s3-groups/{group}/").json()["iam"]["policies"] == {"upload": WRITE}
    assert api.get(f"/api/s3-policies/{managed}/").json()["iam"]["name"] == "read"


def test_admin_cannot_give_it_to_another_account(exported, blue):
    other = users.create_user(user_id="other", account_id="blue")

    with pytest.raises(users.UserError, match="of the team root"):
        users.update_user(other, groups=[S3Group.objects.get().name])


def test_changes_and_refusals_are_audited_without_secrets(iam):
    new_user(iam, "ci")
    iam.list_users()
    outcome(as_user(iam, "ci", "iam").list_users)

    entries = AuditEntry.objects.filter(via="iam").order_by("number")
    assert [(one.who.split()[0], one.action, one.outcome) for one in entries] == [
        ("root", "IAM CreateUser ci", "done"),
        ("root", "IAM CreateAccessKey ci", "done"),
        ("root/ci", "IAM ListUsers", "refused"),
    ]
    assert entries[1].changes[0]["fields"]["secret"] == [None, "(secret)"]
