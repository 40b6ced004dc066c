"""Anti-entropy: two states of a node's database are compared as two nodes and reconciled.

The peer is a copy of the tables that is swapped in for each request to the peer.
"""

import json
import random
from types import SimpleNamespace

import pytest
from django.db import connection
from django.http import JsonResponse

from cluster import selectors as cluster_selectors
from cluster import transport as cluster_transport
from cluster.core.node import NodeInfo, NodeState
from cluster.core.voting_sets import Electorate
from replication.jobs import controls
from replication.jobs.turns import Turn
from replication.log import entry_conversion
from replication.log.core.batch_encoding import decode_batch
from replication.log.errors import ControlError
from replication.log.receiving import copy_on_join
from replication.log.sending import event_transport
from replication.log.status import member_progress
from replication.log.status.selectors import frontiers
from replication.log.writes import bucket_writes, object_writes
from replication.models import AppliedActor, Comparison, IndexChange, IndexSum, IndexSumState
from replication.models.register import Register, RegisterRevision
from replication.regions.transforms.core.event_rewriting import withdrawal_event
from replication.repair.anti_entropy import (
    comparison_jobs,
    index_comparison,
    index_queries,
    index_sums,
    missing_events,
)
from replication.repair.healing import scrub
from replication.repair.healing.scrub_jobs import start_scrub
from rs3gw.bodies import body_reads
from rs3gw.common import clock, identity
from rs3gw.storage import clock_shards, selectors
from rs3gw.storage.core.attribute_merging import TAGGING
from rs3gw.storage.core.copy_wanted import encode_placing
from rs3gw.storage.models import Bucket, InlineBody, ObjectVersion, VersionAttribute
from rs3gw.storage.versions import merge_replica
from tests.helpers.answers import own_response
from tests.helpers.command_lines import CommandFailed, call_rs3gw
from tests.integration.replication.index_rows import LOST_WRITER, add_rows, put

TABLES = (Bucket, Register, RegisterRevision, ObjectVersion, VersionAttribute, AppliedActor)
SUMS = (IndexChange, IndexSum, IndexSumState)


@pytest.fixture
def node(db, settings, monkeypatch):
    identity.ensure()
    clock_shards.init_clock()
    settings.RS3GW_COMPARE_MARGIN_SECONDS = -60
    monkeypatch.setattr(index_comparison, "RECHECK_DELAY_SECONDS", 0)


class PeerState:
    """The other node: rows that stand in the tables only while it is asked."""

    def __init__(self):
        self.items_sent = 0
        self.rows = capture()
        self.frontiers = {str(actor): seq for actor, seq in frontiers().items()}
        self.highest = {}
        self.requests = []

    def request(self, method, path, *, body=b"", **_):
        self.requests.append((method, path))
        here, sums = capture(), capture(SUMS)
        load_rows(self.rows)
        IndexSumState.objects.all().delete()
        try:
            answer = self._answer(method, path, body)
            self.rows = capture()
        finally:
            load_rows(here)
            load_rows(sums)
        if path == "/_cluster/digest":
            self.items_sent += len(json.loads(answer.content).get("items", ()))
        return cluster_transport.PeerResponse(answer.status_code, answer.headers, answer.content)

    def _answer(self, method, path, body):
        if path.startswith("/_cluster/frontier"):
            return JsonResponse({**self.frontiers, **(self.highest if "highest" in path else {})})
        return own_response(method, path, body)


def capture(tables=TABLES):
    return {model: list(model.objects.order_by("pk")) for model in tables}


def load_rows(rows):
    for model in reversed(rows):
        model.objects.all().delete()
    for model in rows:
        model.objects.bulk_create(rows[model])


@pytest.fixture
def bucket(node):
    made = bucket_writes.create_bucket(name="photos")
    for number in range(5):
        put(made, f"k{number}", f"text {number}")
    return made


@pytest.fixture
def peer(bucket, monkeypatch):
    """A peer that holds the same as this node now."""
    state = PeerState()
    told = NodeInfo(
        node_id="east-2", address="127.0.0.2:9", state=NodeState.ACTIVE, last_seen=clock.utcnow()
    )
    monkeypatch.setattr(cluster_transport, "client", lambda _: state)
    monkeypatch.setattr(cluster_selectors, "peers", lambda: [told])
    monkeypatch.setattr(
        cluster_selectors, "member", lambda name: told if name == "east-2" else None
    )
    return state


def run_comparison(peer, repairs_max=1000, **options):
    job = Comparison(peer="east-2", state="done", **options)
    index_comparison.compare_with(
        cluster_selectors.member("east-2"), job, repairs_max, lambda: None
    )
    return job


def text_of(bucket, key):
    found = selectors.find_entry(bucket, key)
    return None if found is None else b"".join(body_reads.open_body(found)).decode()


def test_identical_indexes_compare_equal(peer):
    report = run_comparison(peer)
    assert report.is_equal
    assert report.total == 1
    assert ("POST", "/_cluster/digest") in peer.requests


def test_comparison_of_an_unknown_bucket_is_not_shown_as_equal(peer, admin_client):
    assert run_comparison(peer, bucket="photos").outcome == "complete"
    job = run_comparison(peer, bucket="fotos", created_at=clock.utcnow())
    job.save()
    page = admin_client.get("/admin/replication/comparison/").text
    assert ">Equal<" not in page and "Nothing done" in page and "no bucket fotos" in page


def test_locally_lost_row_is_detected_and_restored_from_peer(bucket, peer):
    ObjectVersion.objects.filter(key="k3").delete()
    report = run_comparison(peer, repairs_max=0)
    assert report.causes == {"missing_here": 1}
    assert report.sample == [{"bucket": "photos", "key": "k3", "cause": "missing_here"}]
    assert text_of(bucket, "k3") is None
    assert run_comparison(peer).keys_repaired == 1
    assert text_of(bucket, "k3") == "text 3"
    assert run_comparison(peer).is_equal


def test_repair_sends_missing_changes_to_peer(bucket, peer):
    put(bucket, "new", "only here")
    put(bucket, "k1", "changed here")
    object_writes.delete_object(bucket=bucket, key="k2", version_id="null")
    object_writes.set_attribute(
        bucket=bucket, key="k0", version_id=None, name=TAGGING, value=lambda _: {"a": "1"}
    )
    bucket_writes.put_bucket_setting(bucket=bucket, name="tagging", value="<Tagging/>")
    report = run_comparison(peer)
    assert report.causes == {"missing_there": 1, "concurrent": 2, "attribute": 1}
    assert report.is_control_equal
    assert run_comparison(peer).is_equal
    assert capture_keys(peer.rows) == capture_keys(capture())


def test_comparison_reads_only_entries_near_a_difference(bucket, peer):
    add_rows(50, step=10_000)
    peer.rows = capture()
    assert run_comparison(peer).is_equal
    assert peer.items_sent == 0
    ObjectVersion.objects.filter(key="row-30").delete()
    assert run_comparison(peer, bucket="another").is_equal
    assert run_comparison(peer, bucket="photos").keys_repaired == 1
    assert peer.items_sent == 3


def test_key_differing_in_several_index_ranges_is_counted_once(bucket, peer, monkeypatch):
    monkeypatch.setattr(index_comparison, "RANGES_MAX", 1)
    add_rows(3, step=200_000)
    peer.rows = capture()
    for number in range(3):
        put(bucket, f"row-{number}", "newer")
    assert run_comparison(peer, repairs_max=0).causes == {"concurrent": 3}


@pytest.mark.parametrize(
    "damage", ["DELETE FROM {}", "UPDATE {} SET key = 'k8'", "UPDATE {} SET state = 'livd'"]
)
def test_comparison_detects_damage_missed_by_triggers(bucket, peer, damage, caplog):
    assert run_comparison(peer).is_equal
    with connection.cursor() as cursor:
        cursor.execute(damage.format("storage_objectversion") + " WHERE key = 'k3'")
    IndexChange.objects.all().delete()
    assert "k3" in [found["key"] for found in run_comparison(peer, repairs_max=0).sample]
    assert "did not match their sums" in caplog.text


@pytest.mark.parametrize("by_scrub", [False, True])
def test_large_index_is_recounted_incrementally(bucket, peer, monkeypatch, by_scrub):
    monkeypatch.setattr(index_sums, "RECOUNT_ROWS", 2)
    monkeypatch.setattr(index_sums, "COMPARISON_ROWS", 2)
    add_rows(9, step=1000)
    peer.rows = capture()
    assert run_comparison(peer).is_equal
    ObjectVersion.objects.filter(key="row-7").delete()
    IndexChange.objects.all().delete()
    if by_scrub:
        scrub.run_scrub(Turn.take(start_scrub("test")), tranquility=0)
    assert [run_comparison(peer).keys_repaired for _ in range(3)] == (
        [1, 0, 0] if by_scrub else [0, 0, 1]
    )


def test_comparison_fails_while_index_sums_are_incomplete(bucket, peer, monkeypatch):
    monkeypatch.setattr(index_sums, "TURN_SECONDS", 0)
    monkeypatch.setattr(index_comparison, "SUMS_WAIT_SECONDS_MAX", 0)
    with pytest.raises(ControlError, match="This node is still computing the sums"):
        run_comparison(peer)


def capture_keys(rows):
    return sorted(
        (row.key, row.version_id, row.actor, row.seq, row.state) for row in rows[ObjectVersion]
    )


def test_version_removed_and_restored_by_rules_converges_on_latest_state(bucket, peer):
    """Finds: two nodes that keep different states of one version forever."""
    ObjectVersion.objects.filter(key__in=["k1", "k2"]).update(
        origin_region="eu-west-1", entry_sum=None
    )
    for key in ("k1", "k2", "k3"):
        written = entry_conversion.event_from_entry(
            selectors.find_entry(bucket, key), bucket, origin_region="eu-west-1"
        )
        merge_replica(entry_conversion.entry_from_event(withdrawal_event(written, 5), bucket))
    for row in peer.rows[ObjectVersion]:
        row.origin_region, row.entry_sum = "eu-west-1", None
        row.placing = encode_placing(9, is_here=True) if row.key == "k2" else row.placing
    assert run_comparison(peer).causes == {"concurrent": 2}
    assert run_comparison(peer).is_equal
    assert (text_of(bucket, "k1"), text_of(bucket, "k2")) == (None, "text 2")
    # That one was written in this region.
    assert text_of(bucket, "k3") == "text 3"


def test_tombstones_purged_on_peer_are_not_differences(bucket, peer):
    object_writes.delete_object(bucket=bucket, key="k4", version_id="null")
    peer.rows[ObjectVersion] = [r for r in peer.rows[ObjectVersion] if r.key != "k4"]
    peer.frontiers = {actor: seq + 10 for actor, seq in peer.frontiers.items()}
    assert run_comparison(peer).is_equal


def test_comparison_respects_repair_limit(bucket, peer):
    ObjectVersion.objects.all().delete()
    report = run_comparison(peer, repairs_max=2)
    assert (report.keys_differing, report.keys_repaired, report.keys_left) == (5, 2, 3)


def test_key_arriving_during_comparison_is_not_a_difference(bucket, peer, monkeypatch):
    lost = list(ObjectVersion.objects.filter(key="k3"))
    ObjectVersion.objects.filter(key="k3").delete()
    arriving = {**vars(clock), "sleep": lambda _: ObjectVersion.objects.bulk_create(lost)}
    monkeypatch.setattr(index_comparison, "clock", SimpleNamespace(**arriving))
    report = run_comparison(peer)
    assert report.is_equal
    assert report.keys_in_flight == 1


def test_comparison_job_can_be_cancelled_and_started_again(bucket, peer):
    [run] = comparison_jobs.start(author="olga")
    controls.cancel(run, author="olga")
    comparison_jobs.run_open_jobs()
    run.refresh_from_db()
    assert (run.state, run.started_at) == ("cancelled", None)
    [second] = comparison_jobs.start(peer="east-2", author="olga")
    comparison_jobs.run_open_jobs()
    second.refresh_from_db()
    assert (second.state, second.is_equal, second.total) == ("done", True, 1)
    with pytest.raises(ControlError):
        comparison_jobs.start(peer="nobody", author="olga")


def test_paused_comparison_stops_before_next_step_and_can_resume(bucket, peer, monkeypatch):
    [run] = comparison_jobs.start(author="olga")
    answer = index_queries.run_query

    def pause_meanwhile(*args):
        controls.pause(Comparison.objects.get(), author="olga")
        assert comparison_jobs.tombstone_cleanup_blocker() == "indexes are being compared"
        return answer(*args)

    with monkeypatch.context() as patched:
        patched.setattr(index_queries, "run_query", pause_meanwhile)
        comparison_jobs.run_open_jobs()
    run.refresh_from_db()
    assert (run.state, run.done, comparison_jobs.tombstone_cleanup_blocker()) == ("paused", 0, "")
    controls.resume(run, author="olga")
    comparison_jobs.run_open_jobs()
    run.refresh_from_db()
    assert (run.state, run.is_equal) == ("done", True)


def test_comparison_with_removed_node_fails(bucket, peer):
    run = Comparison.objects.create(peer="gone", created_at=clock.utcnow())
    comparison_jobs.run_open_jobs()
    run.refresh_from_db()
    assert run.state == "failed"
    assert run.last_error == "gone is not another node of this region any more."


def test_joining_node_takes_part_in_no_comparison(bucket, peer, monkeypatch):
    monkeypatch.setattr(cluster_selectors, "has_vote", lambda: False)
    comparison_jobs.start_scheduled(random.Random(1))
    comparison_jobs.start(author="test")
    comparison_jobs.run_open_jobs()

    assert ("still joining" in Comparison.objects.get().last_error, peer.requests) == (True, [])
    for path, body in (("digest", '{"through": 1}'), ("entries", '{"dots": []}')):
        assert own_response("POST", f"/_cluster/{path}", body).status_code == 409


def test_compare_command_reports_and_repairs_differences(bucket, peer, capsys):
    call_rs3gw("compare")
    assert "equal" in capsys.readouterr().out
    ObjectVersion.objects.filter(key="k3").delete()
    with pytest.raises(CommandFailed) as ended:
        call_rs3gw("compare", "--json")
    assert ended.value.status == 1
    assert json.loads(capsys.readouterr().out)[0]["causes"] == {"missing_here": 1}
    call_rs3gw("compare", "--repair")
    assert "repaired" in capsys.readouterr().out
    with pytest.raises(CommandFailed):
        call_rs3gw("compare", "--repair", "--dry-run")
    with pytest.raises(CommandFailed):
        call_rs3gw("compare", "--peer", "nobody")


def test_changes_of_lost_writer_are_fetched_from_peer(bucket, peer, settings):
    settings.RS3GW_GAP_GRACE_SECONDS = 0
    missing_events.gap_tracker.clear()
    rows = [row for row in peer.rows[ObjectVersion] if row.key in {"k0", "k1"}]
    for seq, row in enumerate(rows, start=1):
        row.actor, row.seq, row.context = LOST_WRITER, seq, {}
        row.key, row.entry_sum = f"of-the-dead-{seq}", None
    peer.frontiers[str(LOST_WRITER)] = 2
    assert missing_events.close_gaps() == 2
    assert text_of(bucket, "of-the-dead-1") == "text 0"
    assert frontiers()[LOST_WRITER] == 2
    assert missing_events.close_gaps() == 0


def test_member_that_did_not_answer_is_asked_again_without_a_commit(bucket, peer, monkeypatch):
    def fail(_):
        raise cluster_transport.PeerUnreachable("east-2 does not answer.")

    with monkeypatch.context() as patch:
        patch.setattr(event_transport, "read_frontiers", fail)
        missing_events.close_gaps()
    assert missing_events.gap_tracker.may_have_gaps()
    missing_events.close_gaps()
    assert not missing_events.gap_tracker.may_have_gaps()


def test_joining_node_fetches_changes_beyond_a_gap(bucket, peer):
    rows = [row for row in peer.rows[ObjectVersion] if row.key in {"k0", "k1"}]
    for seq, row in zip((1, 5), rows, strict=True):
        row.actor, row.seq, row.context = LOST_WRITER, seq, {}
        row.key, row.entry_sum = f"of-the-dead-{seq}", None
    peer.frontiers[str(LOST_WRITER)], peer.highest[str(LOST_WRITER)] = 1, 5

    assert missing_events.fetch_missing(cluster_selectors.member("east-2")) == 2

    assert text_of(bucket, "of-the-dead-5") == "text 1"
    assert frontiers()[LOST_WRITER] == 1


def test_shrinking_membership_waits_until_new_majority_has_all_changes(bucket, peer):
    here = identity.load().node_id
    smaller = Electorate(
        current=frozenset({here, "east-2"}), settled=frozenset({here, "east-2", "east-3"})
    )
    peer.frontiers[str(LOST_WRITER)] = 2
    assert not missing_events.is_handed_over(smaller)
    missing_events.close_gaps()
    assert not missing_events.is_handed_over(smaller)

    AppliedActor.objects.create(actor=LOST_WRITER, frontier=2, islands=[])
    missing_events.close_gaps()

    assert missing_events.is_handed_over(smaller)


def test_node_that_is_left_alone_counts_without_the_other_at_once(node):
    here = frozenset({identity.load().node_id})
    assert missing_events.is_handed_over(Electorate(current=here, settled=here | {"east-2"}))


def test_leaving_node_waits_until_peers_have_its_applied_changes(bucket, peer, monkeypatch):
    told = cluster_selectors.member("east-2")
    monkeypatch.setattr(cluster_selectors, "registered_peers", lambda: [told])
    AppliedActor.objects.create(actor=LOST_WRITER, frontier=2, islands=[])
    said = []

    class Progress:
        def report(self, step, done, total):
            said.append((done, total))
            peer.frontiers[str(LOST_WRITER)] = len(said)

    monkeypatch.setattr(missing_events, "POLL_SECONDS", 0)
    missing_events.wait_for_handover(Progress())

    assert said == [(0, 1), (0, 1), (1, 1)]


def test_gaps_of_live_writer_are_not_fetched_from_peers(bucket, peer, settings, monkeypatch):
    settings.RS3GW_GAP_GRACE_SECONDS = 0
    missing_events.gap_tracker.clear()
    alive = NodeInfo(
        node_id="east-2",
        address="127.0.0.2:9",
        state=NodeState.ACTIVE,
        last_seen=clock.utcnow(),
        actor=LOST_WRITER,
    )
    monkeypatch.setattr(cluster_selectors, "peers", lambda: [alive])
    peer.frontiers[str(LOST_WRITER)] = 2
    assert missing_events.close_gaps() == 0
    assert LOST_WRITER not in frontiers()


def test_malformed_anti_entropy_requests_return_400(node):
    def is_refused(name, method, query, body=b""):
        assert own_response(method, f"/_cluster/{name}{query}", body).status_code == 400

    for body in (b"", b"[]", b"{}", b'{"through": "x"}'):
        is_refused("digest", "POST", "", body)
    for more in ({"spans": [[1, 2**60]]}, {"sections": [[1, 1]] * 33}, {"keys": [1]}, {"spans": 1}):
        is_refused("digest", "POST", "", json.dumps({"through": 1, **more}))
    for body in (b"", b"{}", b'{"dots": [1]}', b'{"dots": [["a", 1]]}'):
        is_refused("entries", "POST", "", body)
    is_refused("entries", "PUT", "", b"x")
    is_refused("written", "GET", "?actor=x")


def test_fetched_entries_include_inline_bodies(bucket):
    dots = list(ObjectVersion.objects.values_list("actor", "seq"))
    batch = decode_batch(copy_on_join.encode_entries_by_dot(dots))
    assert len(batch.events) == 5
    assert sorted(batch.inline_bodies) == sorted(
        InlineBody.objects.values_list("sha256", flat=True)
    )
    assert decode_batch(copy_on_join.encode_entries_by_dot([])).events == ()


def test_tombstones_are_kept_during_comparison(bucket, peer):
    assert comparison_jobs.tombstone_cleanup_blocker() == ""
    [run] = comparison_jobs.start(author="olga")
    turn = Turn.take(run)
    assert comparison_jobs.tombstone_cleanup_blocker() == "indexes are being compared"
    assert member_progress.tombstone_retention_reason() == "indexes are being compared"
    turn.release()
    assert comparison_jobs.tombstone_cleanup_blocker() == ""


def test_scheduled_comparison_records_no_job_until_a_node_changes(bucket, peer):
    def jobs_after_schedule():
        comparison_jobs.start_scheduled(random.Random(1))
        comparison_jobs.run_open_jobs()
        return Comparison.objects.count()

    assert [jobs_after_schedule() for _ in range(3)] == [1, 1, 1]
    assert comparison_jobs.CONFIRMATIONS.current(Comparison.objects.get()).confirmed_at
    peer.rows[ObjectVersion].pop()
    assert jobs_after_schedule() == 2
