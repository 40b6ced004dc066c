"""S3 users: creation by services, replication from other nodes, and lookup by requests."""

import importlib
import json
import threading

import pytest
from django.apps import apps
from django.db import connection
from django.test.utils import CaptureQueriesContext

from cluster import selectors as cluster
from replication.log import register_store, registers
from replication.log.sending.worker_wakeup import WorkerNotifier
from replication.log.writes import bucket_writes
from replication.models import ReplicationEventRecord
from replication.models.register import Register
from rs3gw.common import clock, identity
from rs3gw.common.cache import FRESH_SECONDS, forget
from rs3gw.common.crypto import secretbox
from rs3gw.s3.accounts import access_keys, cached_users, users
from rs3gw.s3.core.errors import S3Error
from rs3gw.s3.models import AccessKey, S3User
from rs3gw.storage import clock_shards
from rs3gw.storage.core.siblings import Stamp
from tests.helpers import cache_checks

POLICY = '{ "Statement": [{"Effect": "Allow", "Action": "s3:*", "Resource": "*"}] }\n'
ELSEWHERE = 256


@pytest.fixture(autouse=True)
def _node(db, monkeypatch):
    monkeypatch.setattr(WorkerNotifier, "notify", lambda *_, **__: None)
    identity.ensure()
    clock_shards.init_clock()
    cluster.invalidate_cache()
    forget()
    yield
    forget()
    cluster.invalidate_cache()


@pytest.fixture
def alice():
    return users.create_user(
        user_id="alice", display_name="Alice A.", email="Alice@Example.com", author="olga"
    )


@pytest.fixture
def bob(alice):
    return users.create_user(user_id="bob", account_id="alice")


def register_value(user_id):
    return dict(registers.kind_of("s3_user").read(user_id))


def receive_register(name, value, *, scope="s3_user", seq=1, later_ms=1):
    """Join a register as the write of another node."""
    stamp = Stamp(ELSEWHERE, seq, (clock.now_ms() + later_ms) << 16)
    register_store.write(scope, name, value, stamp=stamp, author="there")


def test_root_account_always_exists():
    assert users.get_user("root").is_account()
    S3User.objects.all().delete()
    forget()

    assert cached_users.display_name("root") == "root"
    assert cached_users.find_user("root").is_enabled
    assert users.get_user("root").display_name == "root"


def test_new_account_is_replicated_to_other_nodes(alice):
    assert alice.is_account()
    assert cached_users.find_user("alice") == cached_users.CachedUser(
        "alice", "alice", "Alice A.", "alice@example.com", is_enabled=True
    )
    event = ReplicationEventRecord.objects.get(kind="put_register", key="s3_user/alice")
    assert event.payload["author"] == "olga"


def test_id_defaults_to_random_and_display_name_to_id():
    first, second = users.create_user(), users.create_user()

    assert first.user_id != second.user_id
    assert len(first.user_id) == 64
    assert int(first.user_id, 16) > 0
    assert first.display_name == first.user_id


def test_user_resolves_to_its_account(bob):
    assert not bob.is_account()
    assert cached_users.account_of("bob") == "alice"
    assert cached_users.account_of("alice") == "alice"
    assert cached_users.account_of("nobody") == "nobody"


@pytest.mark.parametrize(
    ("fields", "reason"),
    [
        ({"user_id": ""}, "1 to 64"),
        ({"user_id": "a" * 65}, "1 to 64"),
        ({"user_id": "a/b"}, "1 to 64"),
        ({"user_id": "alicé"}, "1 to 64"),
        ({"user_id": "carol\n"}, "1 to 64"),
        ({"user_id": ".."}, "1 to 64"),
        ({"user_id": "alice"}, "already exists"),
        ({"user_id": "root"}, "already exists"),
        ({"user_id": "carol", "email": "ALICE@example.com"}, "belongs to alice"),
        ({"user_id": "carol", "email": "nobody"}, "looks like"),
        ({"user_id": "carol", "email": "a b@example.com"}, "looks like"),
        ({"user_id": "carol", "display_name": "a\nb"}, "printable"),
        ({"user_id": "carol", "display_name": "a" * 129}, "printable"),
        ({"user_id": "carol", "account_id": "nobody"}, "no user nobody"),
        ({"user_id": "carol", "account_id": "bob"}, "cannot have users"),
    ],
)
def test_invalid_user_is_refused(bob, fields, reason):
    before = S3User.objects.count()
    with pytest.raises(users.UserError, match=reason):
        users.create_user(**fields)

    assert S3User.objects.count() == before


def test_several_users_may_have_no_email():
    users.create_user(user_id="one")
    users.create_user(user_id="two")

    assert cached_users.find_by_email("") is None


def test_id_that_already_owns_bucket_cannot_become_user_of_another_account(alice):
    bucket_writes.create_bucket(name="photos", owner="carol")
    with pytest.raises(users.UserConflict, match="only be a team"):
        users.create_user(user_id="carol", account_id="alice")

    assert users.create_user(user_id="carol").is_account()


def test_update_user_changes_name_email_and_enabled_flag(alice):
    users.update_user(alice, display_name="Al", email="al@example.com", is_enabled=False)

    facts = cached_users.find_user("alice")
    assert (facts.display_name, facts.email, facts.is_enabled) == ("Al", "al@example.com", False)
    assert cached_users.find_by_email("AL@example.com") == "alice"
    assert cached_users.find_by_email("alice@example.com") is None
    users.update_user(alice, email="al@example.com", is_enabled=True)
    assert cached_users.find_user("alice").is_enabled


def test_disabling_account_disables_its_users(bob, alice):
    users.update_user(alice, is_enabled=False)

    assert not cached_users.find_user("bob").is_enabled
    assert S3User.objects.get(user_id="bob").is_enabled


def test_root_account_can_be_renamed_but_not_deleted():
    users.update_user(users.get_user("root"), display_name="The firm")

    assert cached_users.display_name("root") == "The firm"
    with pytest.raises(users.UserConflict, match="cannot be deleted"):
        users.delete_user(users.get_user("root"))


def test_user_is_deleted_only_when_it_owns_nothing(bob, alice):
    key, _ = access_keys.create_access_key(owner="bob")
    with pytest.raises(users.UserConflict, match=key.access_key_id):
        users.delete_user(bob)
    with pytest.raises(users.UserConflict, match="users: bob"):
        users.delete_user(alice)
    access_keys.delete_access_key(key)
    users.delete_user(bob)

    assert cached_users.find_user("bob") is None
    assert not cached_users.user_exists("bob")
    with pytest.raises(users.NoSuchUser):
        users.update_user(bob, display_name="Bob")
    bucket = bucket_writes.create_bucket(name="photos", owner="alice")
    with pytest.raises(users.UserConflict, match="buckets: photos"):
        users.delete_user(alice)
    bucket_writes.delete_bucket(bucket=bucket)
    users.delete_user(alice)
    assert cached_users.find_by_email("alice@example.com") is None


def test_user_policy_is_stored_verbatim_replaced_and_deleted(bob):
    users.put_user_policy(bob, "b", POLICY)
    users.put_user_policy(bob, "a", POLICY.replace("Allow", "Deny"))
    users.put_user_policy(bob, "b", POLICY + " ")

    assert users.get_user("bob").policies == {
        "a": POLICY.replace("Allow", "Deny"),
        "b": POLICY + " ",
    }
    users.delete_user_policy(bob, "a")
    assert sorted(users.get_user("bob").policies) == ["b"]
    with pytest.raises(users.NoSuchUserPolicy):
        users.delete_user_policy(bob, "a")


@pytest.mark.parametrize("text", ["", "{}", "[]", '{"Statement": [1]}', "{", "[" * 20_000])
def test_malformed_user_policy_is_refused(bob, text):
    with pytest.raises(S3Error) as refused:
        users.put_user_policy(bob, "p", text)

    assert refused.value.code == "MalformedPolicy"
    assert users.get_user("bob").policies == {}


@pytest.mark.parametrize("name", ["", "a/b", "..", "a" * 129])
def test_invalid_policy_name_is_refused(bob, name):
    with pytest.raises(users.UserError, match="name"):
        users.put_user_policy(bob, name, POLICY)


def test_user_has_at_most_ten_policies(bob):
    for number in range(10):
        users.put_user_policy(bob, f"p{number}", POLICY)
    with pytest.raises(users.UserError, match="at most 10"):
        users.put_user_policy(bob, "p10", POLICY)

    users.put_user_policy(bob, "p9", POLICY + " ")


def test_replicated_user_change_is_applied(alice):
    value = register_value("alice")
    receive_register("alice", {**value, "display_name": "Elsewhere", "policies": {"p": POLICY}})

    assert cached_users.find_user("alice").display_name == "Elsewhere"
    assert users.get_user("alice").policies == {"p": POLICY}
    receive_register("alice", None, seq=2, later_ms=2)
    assert cached_users.find_user("alice") is None


def test_concurrent_update_does_not_reenable_disabled_user(alice):
    before = register_value("alice")
    users.update_user(alice, is_enabled=False)
    receive_register("alice", {**before, "display_name": "Elsewhere"}, later_ms=60_000)

    assert not cached_users.find_user("alice").is_enabled
    known = register_value("alice")
    receive_register("alice", {**known, "is_enabled": True}, seq=2, later_ms=61_000)
    assert cached_users.find_user("alice").is_enabled


def test_duplicate_email_from_two_nodes_resolves_to_older_user(alice):
    value = {**register_value("alice"), "account_id": "carol", "created_at_ms": 1}
    receive_register("carol", value)

    assert S3User.objects.filter(email="alice@example.com").count() == 2
    assert cached_users.find_by_email("alice@example.com") == "carol"


def test_access_key_from_older_release_creates_owner_account(alice):
    access_keys.create_access_key(owner="alice", access_key_id="OLDKEY")
    value = dict(registers.kind_of("access_key").read("OLDKEY"))
    del value["account"]
    receive_register("OLDER", {**value, "owner": "free text"}, scope="access_key")

    assert cached_users.find_user("free text").is_account()
    assert cached_users.find_user("free text").is_enabled


def test_access_key_of_unknown_user_creates_no_account(bob):
    access_keys.create_access_key(owner="bob", access_key_id="BOBSKEY")
    value = dict(registers.kind_of("access_key").read("BOBSKEY"))
    S3User.objects.filter(user_id="bob").delete()
    Register.objects.filter(scope="s3_user", name="bob").delete()
    forget()
    receive_register("BOBSKEY", value, scope="access_key")

    assert AccessKey.objects.get(access_key_id="BOBSKEY").owner == "bob"
    assert cached_users.find_user("bob") is None


def test_replicated_access_key_does_not_restore_deleted_account(alice):
    key, _ = access_keys.create_access_key(owner="alice")
    value = dict(registers.kind_of("access_key").read(key.access_key_id))
    access_keys.delete_access_key(key)
    users.delete_user(alice)
    receive_register("CONCURRENT", value, scope="access_key")

    assert cached_users.find_user("alice") is None


@pytest.mark.parametrize(
    ("fields", "reason"),
    [
        ({"access_key_id": "ab"}, "3 to 128"),
        ({"access_key_id": "a b c"}, "3 to 128"),
        ({"access_key_id": "abc\n"}, "3 to 128"),
        ({"secret_key": "short"}, "8 to 256"),
        ({"secret_key": "with\ttabulator"}, "8 to 256"),
        ({"secret_key": "unicodé secret"}, "8 to 256"),
        ({"access_key_id": "TAKEN"}, "already exists"),
        ({"owner": "nobody"}, "no user nobody"),
    ],
)
def test_invalid_access_key_is_refused(fields, reason):
    access_keys.create_access_key(access_key_id="TAKEN")
    with pytest.raises((access_keys.AccessKeyError, users.NoSuchUser), match=reason):
        access_keys.create_access_key(**fields)

    assert AccessKey.objects.count() == 1


def test_user_has_several_keys_and_a_secret_of_any_characters(bob):
    access_keys.create_access_key(owner="bob")
    key, secret = access_keys.create_access_key(
        owner="bob", access_key_id="a.b_c-1", secret_key=" !~/+=' \""
    )

    assert secret == access_keys.decrypt_secret(key) == " !~/+=' \""
    assert AccessKey.objects.filter(owner="bob").count() == 2


def test_recreated_access_key_uses_new_secret():
    old, _ = access_keys.create_access_key(access_key_id="AGAIN", secret_key="the first secret")
    access_keys.delete_access_key(old)
    new, _ = access_keys.create_access_key(access_key_id="AGAIN", secret_key="the second secret")

    # The endpoint remembers secrets by id and revision.
    assert new.revision > old.revision
    assert secretbox.unseal(new.sealed_secret, purpose=access_keys.PURPOSE) == b"the second secret"


def test_user_is_cached_for_one_second_and_loaded_in_one_query(alice, monkeypatch):
    now = 1000.0
    monkeypatch.setattr(clock, "monotonic", lambda: now)
    forget()
    with CaptureQueriesContext(
        connection,
    ) as captured:
        for _ in range(50):
            cached_users.find_user("alice")
            cached_users.account_of("alice")
            cached_users.display_name("alice")
    S3User.objects.filter(user_id="alice").update(display_name="By the worker")

    assert len(captured) == 1
    with cache_checks.unchecked():
        assert cached_users.display_name("alice") == "Alice A."
    now += FRESH_SECONDS
    assert cached_users.display_name("alice") == "By the worker"


@pytest.mark.parametrize("user_id", ["", "\0", "a" * 10_000, "é", "' OR 1=1 --"])
def test_malformed_user_id_is_not_found(user_id):
    assert cached_users.find_user(user_id) is None
    assert cached_users.display_name(user_id) == user_id


def test_user_lookup_uses_index(alice):
    plan = "EXPLAIN QUERY PLAN " if connection.vendor == "sqlite" else "EXPLAIN "
    with connection.cursor() as cursor:
        cursor.execute(plan + cached_users._FIND_USER, ("alice",))
        text = json.dumps(cursor.fetchall(), default=str)

    assert connection.vendor != "sqlite" or "SCAN" not in text


@pytest.mark.django_db(transaction=True)
def test_concurrent_user_updates_are_not_lost():
    user = users.create_user(user_id="busy")

    def put(number):
        users.put_user_policy(user, f"p{number}", POLICY)
        connection.close()

    threads = [threading.Thread(target=put, args=(number,)) for number in range(6)]
    for thread in threads:
        thread.start()
    for thread in threads:
        thread.join()

    assert sorted(users.get_user("busy").policies) == [f"p{n}" for n in range(6)]


def test_legacy_owners_become_accounts():
    access_keys.create_access_key(access_key_id="OLDKEY")
    AccessKey.objects.update(owner="old name")
    bucket_writes.create_bucket(name="photos", owner="olga")
    S3User.objects.all().delete()
    migration = importlib.import_module("rs3gw.s3.migrations.0003_accounts_of_keys")
    migration.make_accounts(apps, None)
    migration.make_accounts(apps, None)
    forget()

    assert {user.user_id for user in S3User.objects.all()} == {"root", "old name", "olga"}
    assert cached_users.find_user("old name").is_account()
    users.update_user(users.get_user("old name"), display_name="New")
    assert cached_users.display_name("old name") == "New"
