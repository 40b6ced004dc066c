"""A new account inherits no access from a deleted account with the same ID."""

import json

import pytest

from replication.log.sending.worker_wakeup import WorkerNotifier
from replication.log.writes import bucket_writes
from replication.log.writes.register_writes import write_register
from rs3gw.common import identity
from rs3gw.notifications import targets
from rs3gw.notifications.tasks import remove_deleted_accounts
from rs3gw.s3.accounts import users
from rs3gw.storage import clock_shards


@pytest.fixture
def alice(db, monkeypatch):
    monkeypatch.setattr(WorkerNotifier, "notify", lambda *_, **__: None)
    identity.ensure()
    clock_shards.init_clock()
    return users.create_user(user_id="alice")


def policy(principal, effect="Allow"):
    statement = {"Effect": effect, "Action": "s3:GetObject", "Resource": "arn:aws:s3:::payroll/*"}
    return "policy", json.dumps({"Statement": [statement | {"Principal": principal}]})


@pytest.mark.parametrize(
    ("setting", "is_refused"),
    [
        (policy({"AWS": "arn:aws:iam::alice:root"}), True),
        (policy({"AWS": "arn:aws:iam::alice:user/ci"}), True),
        (policy({"CanonicalUser": "alice"}), True),
        (("acl", json.dumps({"owner": "root", "grants": [["alice", "READ"]]})), True),
        (policy({"AWS": "arn:aws:iam::alice:root"}, "Deny"), False),
        (policy({"AWS": "arn:aws:iam::bob:user/alice"}), False),
        (policy("*"), False),
    ],
)
def test_account_id_is_not_reused_while_bucket_grants_it_access(alice, setting, is_refused):
    bucket, (name, text) = bucket_writes.create_bucket(name="payroll"), setting
    bucket_writes.put_bucket_setting(bucket=bucket, name=name, value=text)
    users.delete_user(alice)
    if is_refused:
        with pytest.raises(users.UserConflict, match="of payroll, and a new team would inherit"):
            users.create_user(user_id="alice")
        bucket_writes.put_bucket_setting(bucket=bucket, name=name, value=text)
    assert users.create_user(user_id="alice").is_account()


def test_account_deleted_by_paired_region_loses_notification_targets(alice):
    targets.save("hook", {"endpoint": "http://127.0.0.1:9/", "accounts": ["alice"]}, author="")
    remove_deleted_accounts()
    assert targets.allowed_targets("alice")
    write_register(users.USERS, "alice", None)
    remove_deleted_accounts()
    users.create_user(user_id="alice")
    assert not targets.allowed_targets("alice")
