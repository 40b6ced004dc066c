"""Named keys in one region: S3, their life, and who may manage them."""

import json
from base64 import b64encode
from types import SimpleNamespace

import pytest
from django.db import transaction

from replication.models.register import Register, RegisterRevision
from replication.regions.failover import key_checks
from rs3gw.kms import key_secrets, services, stored_keys
from rs3gw.s3 import encryption
from rs3gw.s3.accounts import users
from rs3gw.s3.objects import put as put_operation
from rs3gw.storage.models import Bucket, ObjectVersion
from tests.helpers.team_members import logged_in, make_member
from tests.integration.replication.regions.mirrors.encryption_keys.key_requests import (
    CONTEXT,
    KEY_ID,
    PAY,
    SSE,
    code,
    create,
    erase_after,
    get,
    put,
    set_default,
)
from tests.simulation.regions.sites import key_of

A_CONTEXT, ANOTHER_CONTEXT = (b64encode(one).decode() for one in (b'{"a":"1"}', b'{"a":"2"}'))


def set_policy(us, **statement):
    whole = {"Action": "s3:*", "Resource": ["arn:aws:s3:::files", "arn:aws:s3:::files/*"]}
    policy = json.dumps({"Version": "2012-10-17", "Statement": [whole | statement]})
    assert us.put("files", policy, {"policy": ""}) == 204


def test_key_is_given_by_any_of_its_names_and_a_condition_holds_for_all(us):
    key = create(us, aliases="alias/hr/pay,wages")
    by_alias = key["arn"].replace(f"key/{key['id']}", "alias/hr/pay")
    names = ("pay", "alias/pay", "alias/hr/pay", key["id"], key["arn"], by_alias)
    for name in names:
        assert put(us, key=name).headers[KEY_ID] == get(us).headers[KEY_ID] == key["arn"]
    condition = {"StringEquals": {f"s3:{KEY_ID}": key["arn"]}}
    set_policy(us, Effect="Deny", Principal="*", Condition=condition)
    assert {put(us, key=name).status for name in names} == {403}


def test_default_key_is_made_once_and_an_alias_chooses_another(us):
    arns = {put(us, key=name).headers[KEY_ID] for name in ("", "alias/aws/s3", "default")}
    assert [one["arn"] for one in us.api("GET", "encryption-keys/")["results"]] == list(arns)
    chosen = create(us, aliases=["aws/s3"])
    assert put(us, key="").headers[KEY_ID] == chosen["arn"]


def test_bad_key_or_context_is_refused_before_the_body(us, monkeypatch):
    create(us)
    foreign = create(us, "his", "bob")
    monkeypatch.setattr(put_operation, "receive_body", lambda *_, **__: pytest.fail("it was read"))
    for name in ("unknown", "his", foreign["id"], foreign["arn"]):
        assert code(put(us, key=name)) == "KMS.NotFoundException"
    for context in ("{}", b64encode(b'{"a":1}').decode(), b64encode(b"[]").decode()):
        assert code(put(us, headers={CONTEXT: context})) == "InvalidArgument"
    us.api("POST", f"{PAY}disable/")
    assert code(put(us)) == "KMS.DisabledException"
    assert us.version_count("files") == 0


def test_context_is_answered_and_checked(us):
    create(us)
    assert put(us, headers={CONTEXT: A_CONTEXT}).headers[CONTEXT] == A_CONTEXT
    assert get(us).body == b"text"
    assert code(get(us, headers={CONTEXT: ANOTHER_CONTEXT})) == "InvalidArgument"


def test_other_account_reads_and_writes_by_policy_without_learning_the_key(us):
    arn = create(us)["arn"]
    assert set_default(us, "pay") == 200
    set_policy(us, Effect="Allow", Principal={"AWS": "arn:aws:iam::bob:root"})
    assert us.put("files/a", "his", account="bob") == 200
    read = get(us, account="bob")
    assert (read.body, read.headers[SSE], KEY_ID in read.headers) == (b"his", "aws:kms", False)
    assert code(put(us, key=arn, account="bob")) == "KMS.NotFoundException"
    assert set_default(us, "pay", account="bob") == 403
    [bucket] = us.api("GET", f"{PAY}usage/")["buckets"]
    assert bucket == {"bucket": "files", "objects": 1, "size_bytes": 3, "is_default": True}


def test_copy_shares_its_body_only_under_the_same_key(us):
    create(us), create(us, "other"), put(us), put(us, "files/empty", body="")
    source = {"x-amz-copy-source": "files/a"}
    put(us, "files/same", "pay", source, body=""), put(us, "files/other", "other", source, body="")
    assert us.s3(key_of("alice"), "PUT", "/files/s3", headers=source).headers[SSE] == "AES256"
    put(us, "files/back", "pay", {"x-amz-copy-source": "files/s3"}, body="")
    with us.entered():
        bodies = dict(ObjectVersion.objects.values_list("key", "sha256"))
    assert bodies.pop("same") == bodies["a"] and len(set(bodies.values())) == 5
    assert us.get("files/same") == us.get("files/back") == "text"
    us.api("POST", f"{PAY}disable/")
    assert {us.get(f"files/{name}") for name in ("a", "same", "back", "empty")} == {400}
    assert us.get("files/other") == us.get("files/s3") == "text"
    for key in ("pay", "other"):
        assert code(put(us, "files/late", key, source, body="")) == "KMS.DisabledException"


def test_moved_and_imported_objects_get_the_right_key(us):
    create(us), put(us), us.put("more")
    other = create(us, "other")["arn"]
    set_default(us, "other", "more")
    us.api(
        "POST",
        "buckets/files/move/",
        {"prefix": "", "names": ["a"], "to_bucket": "more", "to_prefix": ""},
    )
    us.work()
    assert get(us, "more/a").headers[KEY_ID] == other
    with us.entered():
        files, more = Bucket.objects.order_by("name")
        assert encryption.for_import({"key_name": "arn:aws:kms:other"}, files)["arn"] == other
        assert encryption.for_import({"key_name": "unknown"}, files)["alg"] == "AES256"
        assert encryption.for_import({"alg": "AES256"}, more)["arn"] == other


def test_rotation_frees_the_former_key_of_the_keyring(us):
    create(us), put(us)
    second = f"second = {b64encode(bytes(32)).decode()}"
    us.keyring = f"{second}\nOWN"
    assert us.api("POST", f"{PAY}rotate/")["versions"] == 2
    us.work()
    us.keyring = second
    put(us, "files/b")
    assert us.get("files/a") == us.get("files/b") == "text"
    assert [one["state"] for one in us.api("GET", "jobs/")["results"]] == ["done"]


def test_deletion_shows_the_count_waits_and_respects_locks(us):
    def hold(status):
        document = f"<LegalHold><Status>{status}</Status></LegalHold>"
        assert us.put("locked/a", document, {"legal-hold": ""}) == 200

    us.s3(key_of("alice"), "PUT", "/locked", headers={"x-amz-bucket-object-lock-enabled": "true"})
    create(us), put(us, "locked/a")
    path, sure = f"{PAY}deletion/", {"wait_days": 7, "loses_objects": True}
    assert "protects 1 object," in us.rest("POST", path).json()["message"]
    assert us.rest("POST", path, sure | {"wait_days": 6}).status_code == 400
    hold("ON")
    assert "legal hold" in us.rest("POST", path, sure).json()["message"]
    hold("OFF")
    us.api("POST", path, sure)
    assert code(get(us, "locked/a")) == "KMS.KMSInvalidStateException"
    assert erase_after(us, 6) == ["pending_deletion"]
    hold("ON")
    assert erase_after(us, 8) == ["pending_deletion"]
    hold("OFF")
    assert erase_after(us, 8) == []
    with us.entered():
        for table in (Register, RegisterRevision):
            assert "keyring_secret" not in str(list(table.objects.values_list("value")))
    create(us)
    assert code(get(us, "locked/a")) == "KMS.NotFoundException"


def test_key_is_not_erased_while_a_node_disagrees_or_is_silent(us, monkeypatch):
    create(us), us.api("POST", f"{PAY}deletion/")
    replies = SimpleNamespace(answers={"node-2": {"reason": "It was cancelled."}}, errors={})
    monkeypatch.setattr(key_checks, "call_many", lambda *_: replies)
    assert erase_after(us, 31) == ["pending_deletion"]
    replies.answers, replies.errors = {}, {"node-2": TimeoutError()}
    assert erase_after(us, 31) == ["pending_deletion"]


def test_key_of_an_undone_transaction_encrypts_nothing(us):
    with us.entered():
        with transaction.atomic():
            services.create("alice", "pay", author="")
            assert stored_keys.find("alice", "pay")
            transaction.set_rollback(True)
        assert code(put(us)) == "KMS.NotFoundException"


def test_admin_shows_an_object_whose_key_is_disabled_but_not_its_content(us):
    create(us), put(us, body="salaries", headers={"content-type": "text/plain"})
    us.api("POST", f"{PAY}disable/")
    with us.entered():
        ada = logged_in(make_member("ada", alice="owner"))
        page = ada.get("/admin/buckets/object/?bucket=files&key=a").text
        assert "arn:aws:kms:" in page and "salaries" not in page
        assert "is disabled" in ada.get("/api/buckets/files/object/content/?key=a").text
        archive = ada.get("/admin/buckets/download/?bucket=files&prefix=").getvalue()
        assert b"cannot be used now" in archive and b"salaries" not in archive


def test_owner_manages_only_the_keys_of_the_team(us):
    create(us, "his-key", "bob")
    page = "/admin/encryption-keys/"
    with us.entered():
        ada = logged_in(make_member("ada", alice="owner", bob="writer"))
        assert logged_in(make_member("wes", alice="writer")).get(page).status_code == 403
        own = ada.post(page, {"account": "alice", "name": "pay"}).url
        for listing in (ada.get(page).text, ada.get("/api/encryption-keys/").text):
            assert "pay" in listing and "his-key" not in listing
        assert ada.post("/api/encryption-keys/bob/his-key/disable/").status_code == 404
        for fields in ({"account": "bob"}, {"account": "alice", "vault_key": "payroll"}):
            assert ada.post("/api/encryption-keys/", {"name": "x", **fields}).status_code == 403
        steps = {"delete": "pending_deletion", "keep": "disabled", "enable": "enabled"}
        for action, state in steps.items():
            assert "0 objects" in ada.post(own, {"action": action, "days": 7}, follow=True).text
            assert us.api("GET", PAY)["state"] == state
        setting = "/admin/buckets/setting/?bucket=files&name=encryption"
        assert "key pay." in ada.post(setting, {"is_on": "on", "key": "pay"}, follow=True).text
        us.api("POST", f"{PAY}disable/")
        ada.post(f"/api/{PAY}disable/")
        assert ada.post(f"/api/{PAY}enable/").status_code == 403


def test_new_account_does_not_get_the_keys_of_a_deleted_namesake(us):
    with us.entered():
        carol = users.create_user(user_id="carol")
        former = create(us, account="carol")
        users.delete_user(carol)
        users.create_user(user_id="carol")
        assert stored_keys.find("carol", former["arn"]) is None
    assert create(us, account="carol")["id"] != former["id"]


def test_configuration_makes_rotates_and_prunes_keys(us):
    def apply(keys, **more):
        us.api("POST", "config/apply", {"configuration": {"encryption_keys": keys}, **more})
        listed = us.api("GET", "encryption-keys/")["results"]
        return {one["name"]: (one["state"], one["versions"]) for one in listed}

    assert apply({"alice/pay": {}}) == {"pay": ("enabled", 1)}
    assert apply({"alice/pay": {"versions": 2, "is_enabled": False}}) == {"pay": ("disabled", 2)}
    assert apply({"alice/pay": {"aliases": ["a"]}}) == {"pay": ("disabled", 2)}
    put(us, key="")
    assert apply({}, prune=True) == {"pay": ("pending_deletion", 2), "default": ("enabled", 1)}


def test_no_secret_is_stored_or_shown(us, caplog):
    create(us), put(us)
    with us.entered():
        key = stored_keys.find("alice", "pay")
        secret = key_secrets.unwrap(key, key.newest_version)
        data_key = ObjectVersion.objects.get().headers["encryption"]["wrapped"]
    [stored] = key.versions[key.newest_version].values()
    shown = caplog.text + str([us.api("GET", path) for path in ("audit", "events/", "config", PAY)])
    assert stored["keyring_secret"]["key"] not in shown and data_key not in shown
    everything = shown + "".join(us.database.iterdump())
    assert b64encode(secret).decode() not in everything and secret.hex() not in everything
