"""A copy in another region needs the same key, unless its rule names another."""

import pytest

from replication.log.errors import ControlError
from replication.log.writes import bucket_writes
from replication.log.writes.register_writes import repeat_write, write_register
from replication.models import Delivery
from replication.regions.connections import region_writes
from replication.regions.core.drill_names import DRILL_OWNER, DRILL_PREFIX
from replication.regions.failover import drill_buckets
from replication.regions.grants import services as grants
from replication.regions.sharing import share_comparison
from rs3gw.common.crypto import keyring
from rs3gw.kms.key_registers import KEYS, SECRETS
from tests.integration.replication.regions.mirrors.encryption_keys.key_requests import (
    KEY_ID,
    PAY,
    code,
    create,
    erase_after,
    get,
    put,
)
from tests.integration.replication.regions.mirrors.mirrored_regions import (
    EU,
    VERSIONING,
    findings,
    mirror,
    work,
)
from tests.simulation.regions.sites import key_of

RULE = {"name": "copy", "bucket": "files", "region": EU}


@pytest.fixture
def mirrored(us, eu):
    create(us), put(us)
    mirror(us, eu)
    work(us, eu)


def undelivered(region):
    with region.entered():
        return list(Delivery.objects.exclude(state="done").values_list("reason", flat=True))


def test_standby_has_the_same_key_and_follows_its_state(us, eu, mirrored):
    us.api("POST", f"{PAY}rotate/"), put(us, "files/b"), put(us, "files/c", key="")
    work(us, eu), work(us, eu)
    assert [eu.get(f"files/{name}") for name in "abc"] == ["text"] * 3
    assert get(eu).headers[KEY_ID] == get(us).headers[KEY_ID]
    us.api("POST", f"{PAY}disable/")
    work(us, eu)
    assert code(get(eu)) == "KMS.DisabledException"
    with us.entered():
        assert not share_comparison.differing_settings(EU)


def test_kept_delete_is_undone_without_the_key(us, eu, mirrored):
    us.api("POST", f"{PAY}disable/"), us.delete("files/a")
    work(us, eu)
    assert eu.api("GET", f"{PAY}usage/")["objects"] == 1
    [wave] = eu.api("GET", "held-deletes/")["results"]
    eu.api("POST", f"held-deletes/{wave['name']}/reject/")
    work(us, eu), work(us, eu)
    assert us.get("files/a") == eu.get("files/a") == 400
    us.api("POST", f"{PAY}enable/")
    assert us.get("files/a") == "text"


@pytest.mark.parametrize("answer", ["approve", "reject"])
def test_no_site_erases_a_key_without_the_approval_of_the_standby(us, eu, mirrored, answer):
    us.api("POST", f"{PAY}deletion/", {"loses_objects": True})
    assert erase_after(us, 31) == ["pending_deletion"]
    work(us, eu)
    assert erase_after(us, 31) == ["pending_deletion"]
    assert erase_after(eu, 31) == ["pending_deletion"] and eu.get("files/a") == 400
    assert "encryption key alice/pay" in findings(eu)
    [held] = eu.api("GET", "held-changes/")["results"]
    eu.api("POST", f"held-changes/{held['id']}/{answer}/")
    for site in (eu, us):
        assert erase_after(site, 31) == ([] if answer == "approve" else ["pending_deletion"])
    if answer == "reject":
        eu.api("DELETE", f"{PAY}deletion/"), eu.api("POST", f"{PAY}enable/")
        work(us, eu)
        assert eu.get("files/a") == us.get("files/a") == "text"


def test_main_region_cannot_replace_or_remove_the_key_of_its_standby(us, eu, mirrored):
    with us.entered():
        [secret], [key] = SECRETS.read_all(), KEYS.read_all()
        wrong = {
            "keyring_secret": dict(zip(("key_id", "key"), keyring.wrap(b"w" * 32), strict=True))
        }
        for name, value in ((secret, wrong), (f"{secret}-more", wrong), (secret, None)):
            write_register(SECRETS, name, value)
        write_register(KEYS, key, None)
    work(us, eu)
    assert eu.get("files/a") == "text"


def test_drill_step_finds_that_the_standby_cannot_use_a_key(us, eu, mirrored):
    name = f"{DRILL_PREFIX}keys"
    with eu.entered():
        bucket_writes.create_bucket(name=name, owner=DRILL_OWNER)
        assert drill_buckets.handle_drill_step(EU, name, "keys") == {}
    eu.keyring = f"another = {'A' * 43}="
    with eu.entered(), pytest.raises(ControlError, match="alice/pay"):
        drill_buckets.handle_drill_step(EU, name, "keys")


def test_region_without_the_key_refuses_only_such_objects(us, eu):
    create(us)
    assert "lacks their keys" in us.api("POST", "rules/", RULE)["warnings"][0]
    put(us), us.put("files/plain", "plain")
    work(us, eu)
    assert (eu.get("files/a"), eu.get("files/plain")) == (404, "plain")
    assert "does not have the object's encryption key" in undelivered(us)[0]


def test_rule_that_reads_the_bytes_says_so(us, eu):
    create(us), put(us)
    with us.entered():
        options = region_writes.S3Options(access_key="key", secret_key="secret")
        region_writes.save_s3_region(
            name="cloud", endpoints=["http://127.0.0.1:9"], options=options
        )
    rules = {"out": {"bucket": "files", "region": "cloud"}}
    assert "decrypted" in str(us.api("POST", "config/plan", {"configuration": {"rules": rules}}))
    mirror(us, eu, exclude=["files"])
    steps = [{"kind": "recompress", "encoding": "identity"}]
    assert (
        "read their bytes" in us.api("POST", "rules/", RULE | {"transforms": steps})["warnings"][0]
    )
    work(us, eu)
    assert (get(eu).body, get(eu).headers[KEY_ID]) == (b"text", get(us).headers[KEY_ID])


def put_replication(us, status, destination=""):
    us.put("files", VERSIONING, {"versioning": ""})
    with us.entered():
        grants.grant(account="alice", region=EU)
    criteria = f"<SseKmsEncryptedObjects><Status>{status}</Status></SseKmsEncryptedObjects>"
    document = (
        "<ReplicationConfiguration><Role>r</Role><Rule><Prefix/><Status>Enabled</Status>"
        f"<SourceSelectionCriteria>{criteria}</SourceSelectionCriteria><Destination><Bucket>"
        f"arn:aws:s3:{EU}::files</Bucket>{destination}</Destination></Rule>"
        "</ReplicationConfiguration>"
    )
    answer = us.s3(key_of("alice"), "PUT", "/files", {"replication": ""}, body=document)
    stored = us.s3(key_of("alice"), "GET", "/files", {"replication": ""}).body.decode()
    assert criteria in stored and destination in stored, answer.body
    return answer


def test_rule_that_names_a_key_wraps_the_copy_with_it(us, eu):
    create(us)
    arn = create(eu, "copies")["arn"]
    key = f"<ReplicaKmsKeyID>{arn}</ReplicaKmsKeyID>"
    answer = put_replication(
        us, "Enabled", f"<EncryptionConfiguration>{key}</EncryptionConfiguration>"
    )
    assert "stay readable" in answer.headers["x-rs3gw-warning"]
    put(us), work(us, eu), us.api("POST", f"{PAY}disable/")
    assert (get(eu).body, get(eu).headers[KEY_ID]) == (b"text", arn)


def test_rule_can_leave_such_objects_out(us, eu):
    create(us), put_replication(us, "Disabled"), put(us), us.put("files/plain", "plain")
    us.put("files/a", "<Tagging><TagSet/></Tagging>", {"tagging": ""})
    work(us, eu)
    assert (eu.get("files/a"), eu.get("files/plain"), undelivered(us)) == (404, "plain", [])
    assert "x-amz-replication-status" not in get(us).headers


def test_disabling_a_name_reaches_the_key_that_each_region_made(us, eu):
    eu.put("theirs"), put(us, key=""), put(eu, "theirs/a", key="")
    mirror(us, eu), work(us, eu)
    assert len(us.api("GET", "encryption-keys/")["results"]) == 2
    assert eu.get("files/a") == eu.get("theirs/a") == "text"
    us.api("POST", "encryption-keys/alice/default/disable/")
    work(us, eu)
    assert eu.get("files/a") == eu.get("theirs/a") == 400


def test_configuration_does_not_enable_a_key_for_its_namesake(us, eu):
    older = create(us)
    put(us), create(eu), mirror(us, eu), work(us, eu)
    us.api("POST", f"encryption-keys/alice/{older['id']}/disable/")
    keys = {"alice/pay": {"aliases": ["wages"]}}
    us.api("POST", "config/apply", {"configuration": {"encryption_keys": keys}})
    assert us.get("files/a") == 400


def test_region_that_missed_the_disabling_does_not_undo_it(us, eu, mirrored):
    us.api("POST", f"{PAY}disable/")
    with eu.entered():
        # As when regions agree to share users again, or a late node makes the same key.
        repeat_write(*KEYS.current())
    work(us, eu), work(us, eu)
    assert us.get("files/a") == eu.get("files/a") == 400
    us.api("POST", f"{PAY}enable/"), work(us, eu)
    assert us.get("files/a") == eu.get("files/a") == "text"


def test_read_through_needs_the_key_at_the_source(us, eu):
    create(us), create(eu, "copies")
    steps = [{"kind": "key", "name": "copies"}]
    us.api("POST", "rules/", RULE | {"read_through": True, "transforms": steps})
    us.put("files/plain"), work(us, eu), put(us)
    assert eu.get("files/a") == "text"
    us.api("POST", f"{PAY}disable/")
    assert get(eu).status >= 400


def test_read_through_does_not_serve_a_region_without_the_key(us, eu):
    create(us), us.api("POST", "rules/", RULE | {"read_through": True})
    us.put("files/first"), work(us, eu), put(us), us.put("files/plain", "plain")
    assert (eu.get("files/a"), eu.get("files/plain")) == (503, "plain")
