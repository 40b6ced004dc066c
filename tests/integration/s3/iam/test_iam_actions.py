"""Users, keys, groups and policies through IAM, with boto3."""

import json
import re

import pytest

from replication.log import registers
from replication.log.writes.register_writes import write_register
from replication.models.register import RegisterRevision
from rs3gw.s3.accounts import users
from rs3gw.s3.iam import entity_actions
from rs3gw.s3.models import AccessKey, S3Policy
from tests.integration.s3.iam.iam_clients import (
    BUILT_IN,
    as_user,
    new_policy,
    new_user,
    number_of,
    user_names,
)
from tests.integration.s3.sample_policies import (
    EVERYTHING,
    READ,
    WRITE,
    allowed,
    outcome,
)


def test_users_are_found_in_any_case_and_listed_in_pages(iam):
    for name, path in (("d", "/a/"), ("C", "/a/x/"), ("b", "/"), ("123", "/z/")):
        user = new_user(iam, name, Path=path)
        assert re.fullmatch(rf"arn:aws:iam::\d{{12}}:user{path}{name}", user["Arn"])
        assert iam.get_user(UserName=name.swapcase())["User"] == user

    assert outcome(iam.create_user, UserName="c") == "EntityAlreadyExists"
    assert user_names(iam) == ["123", "b", "C", "d"]
    assert user_names(iam, PathPrefix="/a") == ["C", "d"]


def test_renamed_user_and_group_keep_their_ids_keys_and_rights(iam):
    before, s3 = new_user(iam, "ci", READ), as_user(iam, "ci")
    iam.create_group(GroupName="old")
    iam.put_group_policy(GroupName="old", PolicyName="write", PolicyDocument=WRITE)
    iam.add_user_to_group(GroupName="old", UserName="ci")

    iam.update_user(UserName="ci", NewUserName="build", NewPath="/apps/")
    iam.update_group(GroupName="old", NewGroupName="new")

    [after] = iam.get_group(GroupName="new")["Users"]
    assert (after["UserId"], after["Path"]) == (before["UserId"], "/apps/")
    assert allowed(s3) == {"read", "write"}
    assert new_user(iam, "ci")["UserId"] != before["UserId"]
    assert outcome(iam.update_user, UserName="ci", NewUserName="BUILD") == "EntityAlreadyExists"
    identity = as_user(iam, "build", "sts").get_caller_identity()
    assert (identity["Arn"], identity["Account"]) == (after["Arn"], number_of(iam))


def test_default_version_of_a_policy_decides(iam):
    new_user(iam, "ci")
    s3, arn = as_user(iam, "ci"), new_policy(iam, "p", READ)
    iam.attach_user_policy(UserName="ci", PolicyArn=arn)
    results = [
        outcome(iam.create_policy_version, PolicyArn=arn, PolicyDocument=WRITE) for _ in range(5)
    ]
    assert (results[3:], allowed(s3)) == (["ok", "LimitExceeded"], {"read"})

    iam.set_default_policy_version(PolicyArn=arn, VersionId="v2")
    assert allowed(s3) == {"write"}
    assert outcome(iam.delete_policy_version, PolicyArn=arn, VersionId="v2") == "DeleteConflict"
    iam.delete_policy_version(PolicyArn=arn, VersionId="v5")
    iam.create_policy_version(PolicyArn=arn, PolicyDocument=EVERYTHING, SetAsDefault=True)

    assert iam.list_policy_versions(PolicyArn=arn)["Versions"][0]["VersionId"] == "v6"
    first = iam.get_policy_version(PolicyArn=arn, VersionId="v1")["PolicyVersion"]
    assert first["Document"] == json.loads(READ)
    assert [one["Arn"] for one in iam.list_policies(OnlyAttached=True)["Policies"]] == [arn]
    assert iam.list_entities_for_policy(PolicyArn=arn)["PolicyUsers"][0]["UserName"] == "ci"


def test_nothing_in_use_is_deleted(blue):
    new_user(blue, "ci", READ)
    arn, key = new_policy(blue, "p", READ), blue.create_access_key(UserName="ci")["AccessKey"]
    blue.create_group(GroupName="g")
    blue.add_user_to_group(GroupName="g", UserName="ci")
    blue.attach_user_policy(UserName="ci", PolicyArn=arn)
    assert outcome(blue.delete_group, GroupName="g") == "DeleteConflict"
    assert outcome(blue.delete_policy, PolicyArn=arn) == "DeleteConflict"

    for remove, what in (
        (blue.delete_user_policy, {"PolicyName": "OWN"}),
        (blue.detach_user_policy, {"PolicyArn": arn}),
        (blue.remove_user_from_group, {"GroupName": "g"}),
        (blue.delete_access_key, {"AccessKeyId": key["AccessKeyId"]}),
    ):
        assert outcome(blue.delete_user, UserName="ci") == "DeleteConflict"
        remove(UserName="ci", **what)
    blue.delete_user(UserName="ci")
    blue.delete_group(GroupName="g")
    blue.delete_access_key(AccessKeyId=AccessKey.objects.get().access_key_id)

    with pytest.raises(users.UserConflict, match="still has policies: p"):
        users.delete_user(users.get_user("blue"))


def test_inactive_key_is_refused(iam):
    new_user(iam, "ci")
    iam.attach_user_policy(UserName="ci", PolicyArn=f"{BUILT_IN}AmazonS3ReadOnlyAccess")
    s3 = as_user(iam, "ci")
    [key] = iam.list_access_keys(UserName="ci")["AccessKeyMetadata"]

    for status, result in (("Inactive", "InvalidAccessKeyId"), ("Active", "ok")):
        iam.update_access_key(UserName="ci", AccessKeyId=key["AccessKeyId"], Status=status)
        assert outcome(s3.list_buckets) == result
    assert iam.get_access_key_last_used(AccessKeyId=key["AccessKeyId"])["UserName"] == "ci"


def test_tags_are_replaced_and_removed_in_any_case(iam):
    new_user(iam, "ci", Tags=[{"Key": "a", "Value": ""}, {"Key": "team", "Value": "1"}])
    iam.tag_user(UserName="ci", Tags=[{"Key": "Team", "Value": "grün"}])
    iam.untag_user(UserName="ci", TagKeys=["A"])

    assert iam.list_user_tags(UserName="ci")["Tags"] == [{"Key": "Team", "Value": "grün"}]


def test_bad_requests_get_codes_of_iam_and_change_nothing(iam, monkeypatch):
    monkeypatch.setitem(entity_actions.ENTITIES_MAX, "group", 0)
    user, tag = {"UserName": "ci"}, {"Key": "a", "Value": "b"}
    before = RegisterRevision.objects.count()

    for call, given, code in (
        (iam.create_user, {}, "ValidationError"),
        (iam.create_user, {"UserName": "a\0"}, "ValidationError"),
        (iam.create_user, user | {"Path": "/a"}, "ValidationError"),
        (iam.create_user, user | {"PermissionsBoundary": BUILT_IN}, "ValidationError"),
        (iam.create_user, user | {"Tags": [tag, tag]}, "InvalidInput"),
        (iam.create_group, {"GroupName": "g"}, "LimitExceeded"),
        (iam.create_policy, {"PolicyName": "p", "PolicyDocument": "{"}, "MalformedPolicyDocument"),
        (iam.delete_policy, {"PolicyArn": f"{BUILT_IN}IAMFullAccess"}, "AccessDenied"),
        (iam.list_users, {"Marker": "a"}, "ValidationError"),
        (iam.list_users, {"MaxItems": 0}, "ValidationError"),
        (iam.create_access_key, user, "NoSuchEntity"),
        (iam.create_access_key, {"UserName": ""}, "ValidationError"),
        (iam.create_role, {"RoleName": "r"}, "InvalidAction"),
    ):
        assert outcome(call, **given) == code, given

    assert RegisterRevision.objects.count() == before
    assert iam.list_roles()["Roles"] == []
    assert iam.list_open_id_connect_providers()["OpenIDConnectProviderList"] == []


def test_changes_of_nodes_that_were_cut_off_can_be_cleaned_up(iam):
    user = new_user(iam, "ci")
    users.write_new_user(f"iam=root=ci={'f' * 12}", dict(users.USERS.read(user["UserId"])), "")
    iam.attach_user_policy(UserName="ci", PolicyArn=new_policy(iam, "p", READ))
    write_register(registers.kind_of("s3_policy"), S3Policy.objects.get().name, None)

    assert user_names(iam) == ["ci", f"ci-{'f' * 12}"]
    for name in reversed(user_names(iam)):
        iam.delete_user(UserName=name)
