"""S3 region failures stop only what they must and are reported; unconfirmed keys are rechecked."""

import contextlib

from replication.log.errors import ReadRefused
from replication.log.sending import link_breakers
from replication.log.writes import key_claims, object_writes
from replication.models import Lane, PeerLink, RegionPairing, UnconfirmedKey
from replication.regions.s3_endpoints import key_rechecks
from replication.regions.s3_endpoints.core import IDENTITY_NAME, SourceIdentity
from rs3gw.common import clock, hlc


def link():
    return PeerLink.objects.get(destination="far")


def recheck_keys():
    """Let every noted key be due, and look at them."""
    UnconfirmedKey.objects.update(next_look_at=clock.utcnow())
    return key_rechecks.recheck_due_keys()


def test_wrong_credentials_stop_link_with_config_error(far):
    far.save(access_key="RSNOBODY", secret_key="0" * 30)
    far.put("k")
    far.send()
    assert (link().state, link().cause) == ("open", "config_error")
    assert "403" in link().reason
    assert far.waiting() == []
    far.save()
    link_breakers.clear_cache()
    far.send()
    assert far.read("k") == b"x"
    assert link().state == "closed"


def test_loopback_region_requires_local_targets_setting(far, settings):
    settings.RS3GW_LOCAL_TARGETS = []
    far.put("k")
    far.send()
    assert link().cause == "config_error"
    assert "RS3GW_LOCAL_TARGETS" in link().reason
    assert far.head("k") is None


def test_unresponsive_endpoint_fails_over_to_next(far, server):
    far.save(endpoints=["http://127.0.0.1:9", server.url])
    far.put("k")
    far.send()
    assert far.read("k") == b"x"


def test_unreachable_region_receives_changes_after_recovery(far, server):
    far.save(endpoints=["http://127.0.0.1:9"])
    far.put("k")
    far.send()
    lane = Lane.objects.filter(destination="far").exclude(last_error="").get()
    assert "does not answer" in lane.last_error
    assert far.waiting() == []
    far.save(endpoints=[server.url])
    far.send()
    assert far.read("k") == b"x"


def test_key_sent_to_endpoint_without_quorum_is_later_checked_and_resent(far, monkeypatch):
    claimed = key_claims.lock_key

    @contextlib.contextmanager
    def refuse(*_, **__):
        raise ReadRefused
        yield

    monkeypatch.setattr(key_claims, "lock_key", refuse)
    far.put("k", b"one")
    far.send()
    assert far.read("k") == b"one"
    assert recheck_keys() == 0
    # Another node, which this one could not ask, had sent its state before it came back.
    far.client.put_object(
        Bucket=far.bucket.name, Key="k", Body=b"older", Metadata=replica_metadata(far, 1)
    )
    monkeypatch.setattr(key_claims, "lock_key", claimed)
    assert recheck_keys() == 1
    assert far.read("k") == b"one"
    assert not UnconfirmedKey.objects.exists()


def test_older_concurrent_copy_from_another_region_is_overwritten(far):
    agreed = {"regions": 1}
    RegionPairing.objects.create(region="eu-west-1", shares=agreed, their_shares=agreed)
    far.put("k", b"newer")
    far.send()
    # It had looked before this one sent, and was slower.
    far.client.put_object(
        Bucket=far.bucket.name, Key="k", Body=b"older", Metadata=replica_metadata(far, 1)
    )
    assert recheck_keys() == 0
    assert far.read("k") == b"newer"
    assert recheck_keys() == 1
    assert not UnconfirmedKey.objects.exists()


def test_newer_remote_copy_unknown_to_this_node_is_kept(far):
    far.put("k", b"ours")
    later = replica_metadata(far, hlc.pack(clock.now_ms() + 5000))
    far.client.create_bucket(Bucket=far.bucket.name)
    far.client.put_object(Bucket=far.bucket.name, Key="k", Body=b"later", Metadata=later)
    far.send()
    assert far.read("k") == b"later"
    object_writes.delete_object(bucket=far.bucket, key="k")
    far.send()
    assert far.read("k") == b"later"
    assert UnconfirmedKey.objects.get().key == "k"


def replica_metadata(far, stamp):
    """Return the metadata of a copy that a node sent which this one does not know."""
    identity = SourceIdentity(actor=4096, seq=9, hlc=stamp, version_id="null", content="0" * 64)
    return {IDENTITY_NAME: identity.to_text()}


def test_bucket_creation_is_replicated(far):
    far.send()
    assert far.bucket.name in {b["Name"] for b in far.client.list_buckets()["Buckets"]}
