"""Settings shared by two paired regions: this node is one, and the other is a fake."""

import json
from types import SimpleNamespace

import pytest

from replication.core.events import EventKind, ReplicationEvent
from replication.log.core.batch_encoding import Batch
from replication.log.event_log import read_after
from replication.log.receiving.applier import Sender, apply_batch
from replication.log.sending import event_transport
from replication.log.writes import bucket_writes
from replication.models import BucketReplicationConfig, CopyJob, ReplicationRegion
from replication.regions.agreed import pairing_keys, secrets_between_regions
from replication.regions.agreed.region_rows import credentials_of
from replication.regions.connections import region_writes
from replication.regions.connections.region_writes import S3Options, save_s3_region
from replication.regions.copying import job_scheduler
from replication.regions.rules import rule_writes
from replication.regions.sending import region_routes
from replication.regions.sharing import share_agreements
from rs3gw.common import clock, hlc
from rs3gw.common.crypto import secretbox
from rs3gw.storage.clock_shards import CONTROL_SHARD

HERE, THERE, KEY = "us-east-1", "eu-west-1", "p" * 43
ALL = ["regions", "rules", "users"]
KEYS = ("AK", "secret of the archive")


class West:
    """The other region: what it shares, and what it heard and hears now."""

    name = "there"

    def __init__(self, settings):
        self.settings = settings
        self.shares = {}
        self.heard = []
        self.seq = 0
        self.read_up_to = 0

    def request(self, method, path, *, body, **_):
        """Answer the one question that is asked of it."""
        assert (method, path) == ("POST", "/_cluster/pair/shares")
        self.heard.append(sorted(json.loads(body)["shares"]))
        answer = json.dumps({"shares": self.shares, "hlc": hlc.pack(clock.now_ms())})
        return SimpleNamespace(body=answer.encode())

    def write(self, scope, name, value):
        """Change a register there; return what this region says to it."""
        self.seq += 1
        self.settings.RS3GW_REGION = THERE
        try:
            kind = EventKind.DELETE_REGISTER if value is None else EventKind.PUT_REGISTER
            event = ReplicationEvent(
                kind=kind,
                key=f"{scope}/{name}",
                actor=7 << 16,
                seq=self.seq,
                hlc=hlc.pack(clock.now_ms()) + self.seq,
                origin_node="w",
                origin_region=THERE,
                payload={"scope": scope, "name": name, "value": value, "author": "wim"},
            )
            event = secrets_between_regions.seal_for_region(event, KEY)
        finally:
            self.settings.RS3GW_REGION = HERE
        batch = Batch(sender_node="w", sender_region=THERE, cluster_id="c", events=(event,))
        (result,) = apply_batch(batch, Sender(node_id="w", region=THERE))
        return result.code

    def hears(self):
        """Return what the log holds for it since the last time, by scope and name on the way."""
        select = region_routes._region_selector([], THERE, pairing_keys.agreed_shares(THERE))
        entries = read_after(CONTROL_SHARD, self.read_up_to, 1000)
        self.read_up_to = entries[-1].position if entries else self.read_up_to
        sent = [
            secrets_between_regions.seal_for_region(p.event, KEY)
            for p in map(select, entries)
            if p is not None
        ]
        return {(e.payload["scope"], e.payload["name"]): e.payload["value"] for e in sent}


def region_value(**fields):
    """Return what a register of an S3 region holds in the other region."""
    sealed = secretbox.seal_for_cluster(json.dumps(KEYS).encode(), purpose="s3-credentials")
    value = {"kind": "s3", "label": "", "endpoints": ["https://127.0.0.7:9"], "priority": 1}
    value |= {"signing_region": "eu", "addressing": "path", "creates_buckets": True}
    return {**value, "credentials": sealed, "is_enabled": True, "created_ms": 1, **fields}


def rule_value(region, home, **fields):
    """Return what a register of a rule holds in the other region."""
    value = {"bucket": "photos", "region": region, "region_home": home, "saved_in": THERE}
    return {**value, "selects_since_ms": 1, "created_ms": 1, **fields}


@pytest.fixture
def west(bucket, settings, monkeypatch):
    made = West(settings)
    region_writes.save_region(name=THERE, endpoints=["127.0.0.2:9"], pairing_key=KEY)
    monkeypatch.setattr(event_transport, "reachable_client", lambda _: made)
    return made


def share(west, *shares):
    west.shares = dict.fromkeys(shares, 5)
    there = ReplicationRegion.objects.get(name=THERE)
    assert share_agreements.share_with_region(there, shares, author="olga") == ""


def save_own(name="archive"):
    options = S3Options(access_key="AKOWN", secret_key="own")
    return save_s3_region(name=name, endpoints=["https://127.0.0.8:9"], options=options)


def standings():
    return {
        each.offer.name: each.standing.value
        for each in share_agreements.sharing_status(THERE).received
    }


def test_shared_region_and_rule_apply_until_sharing_ends(west):
    assert west.write("region", "archive", region_value()) == "retry"
    share(west, *ALL)
    assert west.heard == [ALL]
    assert west.write("region", "archive", region_value()) == "applied"
    assert west.write("rule", "keep", rule_value("archive", THERE)) == "applied"
    archive = ReplicationRegion.objects.get(name="archive")
    assert (archive.home, credentials_of(archive)) == (THERE, KEYS)
    rule = BucketReplicationConfig.objects.get(name="keep")
    assert (rule.home, rule.region) == (THERE, archive)

    # What the bucket holds already is copied from here as well, and once.
    job_scheduler.start_shared_rule_backfills()
    job_scheduler.start_shared_rule_backfills()
    assert CopyJob.objects.get(name="backfill:keep").run == 1

    # A change here is one there, under the name that it has there.
    west.hears()
    rule_writes.pause_rule(rule, author="olga")
    save_s3_region(name="archive", endpoints=["https://127.0.0.9:9"], options=S3Options())
    heard = west.hears()
    assert heard[f"shared:{THERE}", "rule/keep"]["is_paused"] is True
    sealed = heard[f"shared:{THERE}", "region/archive"]["credentials"]
    opened = secretbox.unseal_with(KEY, sealed, purpose="s3-credentials")
    assert tuple(json.loads(opened)) == KEYS

    share(west)
    assert west.hears() == {}
    archive, rule = archive.__class__.objects.get(name="archive"), rule.__class__.objects.get()
    assert (archive.home, rule.home, rule.region, rule.is_paused) == ("", "", archive, True)
    assert (archive.endpoints, credentials_of(archive)) == (["https://127.0.0.9:9"], KEYS)
    assert west.write("region", "archive", None) == "retry"
    assert ReplicationRegion.objects.filter(name="archive").exists()

    # What is shared again is what the other region says now.
    share(west, "regions", "rules")
    assert standings() == {}
    assert west.write("region", "archive", region_value()) == "applied"
    assert standings() == {"archive": "name_taken"}


def test_shared_setting_with_clashing_name_is_reported_and_local_one_kept(west):
    save_own()
    bucket_writes.create_bucket(name="logs")
    share(west, "regions", "rules")
    west.write("region", "archive", region_value())
    west.write("rule", "keep", rule_value("archive", THERE))
    west.write("rule", "back", rule_value(HERE, ""))
    west.write("rule", "far", rule_value("ap-south-1", ""))
    own = ReplicationRegion.objects.get(name="archive")
    assert (own.home, credentials_of(own)) == ("", ("AKOWN", "own"))
    assert standings() == {
        "archive": "name_taken",
        "keep": "other_region",
        "back": "leads_here",
        "far": "no_region",
    }
    assert not BucketReplicationConfig.objects.exists()
    assert set(ReplicationRegion.objects.values_list("name", flat=True)) == {THERE, "archive"}

    # Deleting one of them leaves the other one to both.
    region_writes.delete_region(region=own)
    assert credentials_of(ReplicationRegion.objects.get(name="archive")) == KEYS
    assert BucketReplicationConfig.objects.get().name == "keep"
    assert (standings()["archive"], standings()["keep"]) == ("in_effect", "in_effect")

    # A region that is deleted there keeps the rules that were made here, switched off.
    archive = ReplicationRegion.objects.get(name="archive")
    rule_writes.save_rule(name="mine", bucket="logs", region=archive)
    assert west.write("region", "archive", None) == "applied"
    assert BucketReplicationConfig.objects.get().name == "mine"
    assert not ReplicationRegion.objects.get(name="archive").is_enabled


def test_paired_region_can_change_only_shared_settings(west):
    archive = save_own()
    rule_writes.save_rule(name="mine", bucket="photos", region=archive)
    west.hears()
    share(west, "regions", "rules")
    heard = west.hears()
    assert set(heard) == {(f"shared:{HERE}", "region/archive"), (f"shared:{HERE}", "rule/mine")}
    assert heard[f"shared:{HERE}", "rule/mine"]["region_home"] == HERE
    changed = rule_value("archive", HERE, is_paused=True)
    assert west.write(f"shared:{HERE}", "rule/mine", changed) == "applied"
    assert BucketReplicationConfig.objects.get().is_paused
    elsewhere = rule_value(THERE, "")
    assert west.write(f"shared:{HERE}", "rule/mine", elsewhere) == "parked"
    pair = region_value(kind="rs3gw", pairing_key="sealed")
    assert west.write("region", "ap-south-1", pair) == "parked"
    assert west.write(f"shared:{HERE}", f"region/{THERE}", region_value()) == "parked"
    assert west.write("region", "b", region_value(endpoints="x")) == "parked"
    assert west.write("pairing", HERE, {"shares": ALL}) == "parked"
    assert pairing_keys.signing_secret(THERE) == KEY

    # Without the other region, what it shared is this region's own.
    assert west.write("region", "tape", region_value()) == "applied"
    region_writes.delete_region(region=ReplicationRegion.objects.get(name=THERE))
    tape = ReplicationRegion.objects.get(name="tape")
    assert (tape.home, credentials_of(tape)) == ("", KEYS)
