"""Tracing a key: by REST, by command, and in responses to other nodes."""

import io
import json
import secrets

import pytest
from django.contrib.auth import get_user_model
from django.test import Client

from cluster import conf
from cluster.core import announced_levels
from cluster.request_signing import PeerRequest, body_sha256, sign
from replication.log.core.circuit_breaker import Outcome
from replication.log.sending import lanes, link_breakers
from replication.log.writes import bucket_writes
from replication.models import Lane
from replication.regions.connections import region_writes
from replication.regions.region_endpoints import TRACE
from replication.regions.rules import rule_writes
from replication.regions.tracing.key_trace import TraceQuery, find_traced_entry, served_version_of
from rs3gw.common import clock, json_codec, process_state
from rs3gw.storage.models import ClockShard
from tests.helpers.answers import peers_answer
from tests.helpers.command_lines import CommandFailed, call_rs3gw

MEMBER = 7 << 8
PAIRING_KEY = "k" * 40


@pytest.fixture
def photos(region, settings):
    settings.RS3GW_EVENT_RETENTION_SECONDS = 60
    bucket = bucket_writes.create_bucket(name="photos")
    west = region_writes.save_region(
        name="eu-west-1", endpoints=["127.0.0.1:1"], pairing_key=PAIRING_KEY
    )
    rule_writes.save_rule(name="to-west", bucket="photos", region=west)
    lanes.ensure_lanes()
    process_state.reset()
    return bucket


@pytest.fixture
def api(client, photos):
    client.force_login(get_user_model().objects.create_superuser("olga", password="open sesame"))
    return client


@pytest.fixture
def west(monkeypatch):
    """What eu-west-1 answers; set `served`, and read `asked`."""

    class West:
        served = None
        asked = None

        def answer(self, request):
            self.asked = request
            return {"served": self.served}

    made = West()
    peers_answer(monkeypatch, TRACE.path, made.answer, address="127.0.0.1:1")
    return made


def trace(api, **query):
    return api.get("/api/trace/", {"bucket": "photos", **query})


def test_trace_covers_members_regions_rules_and_events(api, region, photos, west):
    first = region.put(photos, "a", "one")
    west.served = json_codec.encode(served_version_of(first))
    region.put(photos, "a", "two")
    region.add("node-2", MEMBER)
    Lane.objects.filter(destination="eu-west-1").update(
        last_error="No route.", next_attempt_at=clock.from_ms(clock.now_ms() + 60_000)
    )
    found = trace(api, key="a").json()
    assert found["verdict"].startswith("On 1 of 2 nodes. node-2 does not answer. eu-west-1 has ")
    assert (
        "the link is not retried until" in found["verdict"]
        and "(it does not answer)" in found["verdict"]
    )
    assert found["status"] == "PENDING"
    assert west.asked["incarnation"] == str(photos.incarnation)
    own, other = found["members"]
    assert own["should_hold"] and own["bodies"] == {"total": 1, "here": 1}
    assert other["problem"] and other["served"] is None
    assert [rule["is_chosen"] for rule in found["rules"]] == [True]
    last = found["events"][-1]
    legs = {leg["destination"]: leg["state"] for leg in last["destinations"]}
    assert legs["eu-west-1"] == "waiting"


def test_trace_names_a_wrong_clock_by_its_released_cause(api, region, photos, west):
    region.put(photos, "a")
    Lane.objects.update(last_error="The clocks differ.")
    link = link_breakers.region_key("eu-west-1")
    link_breakers.record_outcome(link, Outcome.WRONG_CLOCK, "The clocks differ.")
    [leg] = trace(api, key="a").json()["events"][-1]["destinations"]
    assert leg["cause"] == "config_error"


def test_trace_reports_fully_replicated_key_as_completed(api, region, photos, west):
    west.served = json_codec.encode(served_version_of(region.put(photos, "a")))
    for shard, position in ClockShard.objects.values_list("shard", "position"):
        Lane.objects.filter(shard=shard).update(cursor=position)
    found = trace(api, key="a").json()
    assert found["verdict"] == "On 1 of 1 node. eu-west-1 has it."
    assert found["status"] == "COMPLETED"


def test_trace_reports_missing_key_unreachable_region_and_bad_query(api, photos):
    found = trace(api, key="never").json()
    assert found["verdict"] == "No node of this region has it."
    assert found["regions"][0]["problem"], "nothing listens there"
    assert trace(api).json()["fields"].keys() == {"key"}
    assert api.get("/api/trace", {"bucket": "none", "key": "a"}).status_code == 404


def test_trace_reports_unreadable_region_response(api, region, photos, west):
    region.put(photos, "a")
    west.served = {"actor": "many"}
    found = trace(api, key="a").json()
    assert "cannot be read" in found["regions"][0]["problem"]


def test_trace_command_prints_verdict_as_text_and_json(region, photos, west):
    west.served = json_codec.encode(served_version_of(region.put(photos, "a")))
    out = io.StringIO()
    call_rs3gw("trace", "photos", "a", stdout=out)
    lines = out.getvalue().splitlines()
    assert lines[0] == "On 1 of 1 node. eu-west-1 has it."
    assert lines[-1] == "  rule to-west to eu-west-1 sends it"
    out = io.StringIO()
    call_rs3gw("trace", "photos", "a", "--json", stdout=out)
    assert json.loads(out.getvalue())["verdict"] == lines[0]
    with pytest.raises(CommandFailed, match="does not exist"):
        call_rs3gw("trace", "none", "a")


class Peer:
    """Asks over the cluster port."""

    def __init__(self, scope, secret):
        self.scope, self.secret = scope, secret

    def ask(self, question):
        body = json.dumps(question).encode()
        request = PeerRequest(
            method="POST",
            target=TRACE.path,
            body_sha256=body_sha256(body),
            node_id="node-9",
            scope=self.scope,
            unix_seconds=int(clock.now()),
            nonce=secrets.token_hex(12),
        )
        headers = sign(request, self.secret) | announced_levels.own_headers()
        return Client().generic(
            "POST", TRACE.path, body, content_type="application/json", headers=headers
        )


@pytest.mark.urls("rs3gw.peer_urls")
def test_remote_region_traces_a_key_only_in_a_bucket_that_it_shares(region, photos):
    entry = region.put(photos, "a")
    hidden = bucket_writes.create_bucket(name="hidden")
    region.put(hidden, "a")
    west = Peer("pair:eu-west-1", PAIRING_KEY)
    place = {"bucket": "photos", "account": "root", "incarnation": str(photos.incarnation)}
    question = {**place, "key": "a", "version_id": None}
    assert west.ask(question).json() == {"served": json_codec.encode(served_version_of(entry))}
    assert west.ask(question | {"key": "b"}).json() == {"served": None}
    guessed = question | {"bucket": "hidden", "incarnation": "0" * 32}
    assert west.ask(guessed).json() == {"served": None}
    assert west.ask({"bucket": "hidden", "account": "root"}).json() == {"versioning": ""}
    assert west.ask({"bucket": "none", "account": "root"}).json() == {"versioning": None}
    wrong = ({"account": None}, {"incarnation": "hidden"}, {"key": 2})
    for broken in ({}, [], *(question | one for one in wrong)):
        assert west.ask(broken).status_code == 400
    assert Peer("pair:eu-west-1", "x" * 40).ask(question).status_code == 401


@pytest.mark.urls("rs3gw.peer_urls")
def test_trace_response_to_member_includes_bodies_and_events(region, photos, settings):
    region.put(photos, "a")
    region.add("node-9", MEMBER)
    member = Peer(conf.cluster_id(), settings.RS3GW_CLUSTER_SECRET)
    said = member.ask({"bucket": "photos", "key": "a", "version_id": None}).json()
    assert said["bodies"] == {"total": 1, "here": 1}
    assert [event["kind"] for event in said["events"]] == ["put_object"]
    assert member.ask({"bucket": "photos"}).status_code == 400


def test_trace_finds_version_by_id_and_delete_marker(region, photos):
    bucket_writes.put_bucket_setting(bucket=photos, name="versioning", value="Enabled")
    photos.refresh_from_db()
    first = region.put(photos, "a", "one")
    region.delete(photos, "a")
    newest = find_traced_entry(photos, TraceQuery(bucket="photos", key="a"))
    assert newest.is_delete_marker
    old = find_traced_entry(
        photos, TraceQuery(bucket="photos", key="a", version_id=first.version_id)
    )
    assert old.seq == first.seq
