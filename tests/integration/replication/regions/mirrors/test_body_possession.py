"""A paired region that knows only the hash of a body never gets an object with its bytes."""

from collections import OrderedDict
from dataclasses import replace
from hashlib import sha256

import pytest

from cluster.errors import PeerRefused, PeerTimeout
from cluster.rpc import call
from replication.core.events import EventKind
from replication.log import entry_conversion
from replication.log.core.batch_encoding import Batch, encode_batch
from replication.log.member_endpoints import BATCH_CONTENT_TYPE
from replication.log.sending import event_transport, large_transfers
from replication.regions.lost_bodies import body_sources
from rs3gw.bodies import body_queue
from rs3gw.bodies.body_endpoints import PROVE_BODIES, SPAN_RESULTS, SPANS_PATH
from rs3gw.bodies.core.body_spans import Span, final_span, format_spans
from rs3gw.bodies.errors import TransferInterrupted
from rs3gw.bodies.transfers import body_offers, body_proofs, span_streams
from rs3gw.bodies.transfers.body_transfers import Push
from rs3gw.common import stopping
from rs3gw.common.vector_clock import VectorClock
from rs3gw.storage import selectors
from rs3gw.storage.core.objects import PartInfo, ResolvedConflict
from rs3gw.storage.core.siblings import Stamp
from rs3gw.storage.disks import partial_bodies
from rs3gw.storage.disks.body_folders import data_folder
from rs3gw.storage.models import ConflictValue, KeptBody, ObjectVersion
from tests.integration.replication.regions.mirrors.mirrored_regions import AP, EU, mirror, pair
from tests.integration.replication.regions.mirrors.regions_with_disks import (
    add_disk,
    large,
    replicate,
)
from tests.integration.replication.regions.mirrors.shared_bodies import (
    TEXT,
    add_rule,
    ask_by_hash,
    leave_only_in_a_conflict,
)

SECRET, SMALL_SECRET = large("a secret"), "a small secret"


def body_of(text):
    return sha256(text.encode()).hexdigest(), len(text)


BODY = body_of(SECRET)


@pytest.fixture(params=["rule", "mirror"])
def sites(request, regions, monkeypatch):
    """Return a region that copies `photos`, and one that has the secrets in a private bucket."""
    us, eu = regions
    monkeypatch.setattr(large_transfers, "wake_streams", lambda _: None)
    for region in regions:
        add_disk(region, "a")
    assert us.put("photos") == us.put("photos/key", "first") == us.put("photos/key", "own") == 200
    if request.param == "rule":
        add_rule(us, "photos")
    else:
        mirror(us, eu, exclude=["private*"])
    replicate(us, eu)
    assert eu.put("private") == eu.put("private/large", SECRET) == 200
    assert eu.put("private/small", SMALL_SECRET) == 200
    return us, eu


@pytest.fixture
def pushed(monkeypatch):
    """Collect the spans that any region sends."""
    spans, move = [], Push.move

    def recording(self, some, paced):
        spans.extend(some)
        return move(self, some, paced)

    monkeypatch.setattr(Push, "move", recording)
    return spans


def client():
    return next(body_sources.nodes_to_try(EU))


def event_naming(us, body, **changes):
    """Return the event of a new object `photos/claim` with a body that its region may lack."""
    with us.entered():
        bucket = selectors.get_bucket("photos")
        entry = selectors.find_entry(bucket, "key")
    entry = replace(entry, key="claim", seq=entry.seq + 1000, context=VectorClock())
    entry = replace(entry, **{"sha256": body[0], "size_bytes": body[1], **changes})
    return entry_conversion.event_from_entry(entry, bucket, origin_region=us.region)


def send(us, event, **bodies):
    """Send an event as it is, and return the code of its result."""
    with us.entered():
        records = event_transport.bucket_records([event.bucket_incarnation])
        batch = Batch(
            sender_node="node-1",
            sender_region=us.region,
            cluster_id="c",
            events=(event,),
            bucket_records=records,
            **bodies,
        )
        packed = event_transport.PackedBatch(encode_batch(batch), BATCH_CONTENT_TYPE, 0, ())
        [result] = event_transport.send_batch(client(), packed).results
    return result.code


def send_spans(us, spans, text=SECRET):
    """Send some spans of a text, and return the hashes of the bodies that are complete."""
    data = text.encode()
    frames = span_streams.encode(spans, lambda one: [data[one.start :][: one.length]], None)
    with us.entered():
        path = f"{SPANS_PATH}?spans={format_spans(spans)}"
        answer = client().send_stream(
            "PUT", path, frames, None, content_type=event_transport.CONTENT_TYPE
        )
    return SPAN_RESULTS.decode(answer.body)["stored"]


def require_no_access(us, eu, text=SECRET):
    assert eu.get("photos/claim") != text
    assert ask_by_hash(us, eu, text) == ""


@pytest.mark.parametrize("is_deleted", [False, True])
def test_hash_of_a_private_object_gives_no_object(sites, is_deleted):
    us, eu = sites
    if is_deleted:
        assert eu.delete("private/large") == eu.delete("private/small") == 204
    part = PartInfo(number=1, size_bytes=BODY[1], etag="e", sha256=BODY[0])
    events = [
        event_naming(us, BODY),
        event_naming(us, (BODY[0], 10)),
        event_naming(us, ("", BODY[1]), parts=(part,)),
        event_naming(us, body_of(SMALL_SECRET)),
        replace(event_naming(us, BODY), origin_region=AP),
    ]
    assert [send(us, event) for event in events] == ["need_body"] * len(events)
    wrong = {BODY[0]: b"x" * BODY[1]}
    assert send(us, events[0], attached_bodies=wrong) == "need_body"
    assert send(us, events[0], inline_bodies=wrong) == "parked"
    require_no_access(us, eu)
    require_no_access(us, eu, SMALL_SECRET)


def test_some_spans_or_a_wrong_proof_do_not_show_a_body(sites):
    us, eu = sites
    with eu.entered():
        # This is what an interrupted repair from a member leaves.
        partial_bodies.write_span(body_of(TEXT), 0, [TEXT.encode()])
        proof_of_another_region = body_proofs.compute(AP, BODY)
        proof_of_a_beginning = body_proofs.compute(us.region, (BODY[0], 1))
    assert send_spans(us, [final_span(*body_of(TEXT))]) == []
    assert send_spans(us, [final_span(*BODY)]) == []
    assert send_spans(us, [Span(*BODY, 0, 1), final_span(*BODY)]) == []
    assert send_spans(us, [Span(*BODY, 1, BODY[1] - 1)], large("a guess")) == []
    with us.entered():
        proofs = [{"body": BODY, "proof": one} for one in ("", BODY[0], proof_of_another_region)]
        proofs.append({"body": (BODY[0], 1), "proof": proof_of_a_beginning})
        assert call(client(), PROVE_BODIES, proofs) == []
        assert body_offers.offer(client(), [BODY])["wanted"] == [BODY[0]]
    assert send(us, event_naming(us, BODY)) == "need_body"
    require_no_access(us, eu)


def test_all_spans_show_a_body_that_is_here_already(sites):
    us, eu = sites
    assert send_spans(us, [Span(*BODY, 0, 100)]) == []
    with us.entered():
        assert body_offers.offer(client(), [BODY])["missing"] == {BODY[0]: [(100, BODY[1])]}
    assert send_spans(us, [Span(*BODY, 100, BODY[1] - 100)]) == [BODY[0]]
    assert send(us, event_naming(us, BODY)) == "applied"
    assert eu.get("photos/claim") == ask_by_hash(us, eu, SECRET) == SECRET
    with eu.entered():
        assert list(data_folder().incoming.iterdir()) == []


def test_hash_in_a_place_that_is_not_checked_is_dropped(sites):
    us, eu = sites
    own = body_of("own")
    own_part, part = (
        PartInfo(number=1, size_bytes=size_bytes, etag="e", sha256=name)
        for name, size_bytes in (own, BODY)
    )
    parts = event_naming(us, ("", BODY[1]), parts=(part,)).payload["parts"]
    plain = event_naming(us, own)
    events = [
        event_naming(us, BODY, parts=(own_part,)),
        replace(event_naming(us, BODY), kind=EventKind.PUT_DELETE_MARKER),
        replace(plain, kind=EventKind.PUT_DELETE_MARKER, payload={"parts": parts}),
        replace(plain, payload={**plain.payload, "was": {"parts": parts}}),
    ]
    for number, event in enumerate(events):
        assert send(us, replace(event, key=f"claim-{number}", seq=event.seq + number)) == "applied"
    assert ask_by_hash(us, eu, SECRET) == ""
    with eu.entered():
        assert ObjectVersion.objects.filter(sha256=BODY[0]).count() == 1


def test_replaced_write_brings_no_hash_into_a_conflict(sites):
    us, eu = sites
    claim, later = event_naming(us, BODY), event_naming(us, body_of("own"))
    values = (Stamp(claim.actor, claim.seq, claim.hlc), Stamp(claim.actor, 1, claim.hlc))
    later = replace(
        later,
        seq=claim.seq + 1,
        context=VectorClock({claim.actor: claim.seq}),
        payload={**later.payload, "settles": ResolvedConflict(writes=values, by="").to_json()},
    )
    assert (send(us, later), send(us, claim)) == ("applied", "superseded")
    require_no_access(us, eu)


def test_naming_the_dot_of_a_private_conflict_does_not_share_its_write(sites, new_region):
    us, eu = sites
    pair(eu, ap := new_region(AP))
    add_disk(ap, "a")
    assert eu.put("private-too") == 200
    for region, other in ((eu, ap), (ap, eu)):
        rule = {"name": f"to-{other.region}", "bucket": "private-too", "region": other.region}
        region.api("POST", "rules/", rule)
        replicate(eu, ap)
    leave_only_in_a_conflict(eu, ap, "private-too/key")
    with eu.entered():
        stamps = [Stamp(one.actor, one.seq, one.hlc) for one in ConflictValue.objects.all()]
    settles = ResolvedConflict(writes=tuple(stamps), by="")
    assert send(us, event_naming(us, body_of("own"), settles=settles)) == "applied"
    assert ask_by_hash(us, eu, TEXT * 2) == ""
    with eu.entered():
        assert KeptBody.objects.filter(sha256=body_of(TEXT * 2)[0]).count() == 1


def test_region_that_has_the_same_bytes_proves_it_and_sends_nothing(sites, pushed):
    us, eu = sites
    assert eu.delete("private/large") == 204
    with us.entered():
        assert body_offers.offer(client(), [BODY])["provable"] == [BODY[0]]
    assert us.put("photos/same", SECRET) == 200
    with us.entered():
        body_offers.send_bodies(client(), [BODY], body_offers.Pacing())
    assert pushed == []
    assert send(us, event_naming(us, BODY)) == "applied"
    assert eu.get("photos/claim") == ask_by_hash(us, eu, SECRET) == SECRET


def test_region_without_proofs_sends_the_body_once(sites, pushed, monkeypatch):
    us, eu = sites
    monkeypatch.setattr(body_proofs, "prove", lambda *_: set())
    assert us.put("photos/same", SECRET) == 200
    for _ in range(2):
        with us.entered():
            body_offers.send_bodies(client(), [BODY], body_offers.Pacing())
        replicate(us, eu)
    assert [span.body for span in pushed] == [BODY]
    assert eu.get("photos/same") == SECRET


@pytest.mark.parametrize("failure", ["refused", "silent", "not accepted"])
def test_body_is_sent_after_a_proof_that_fails_and_uses_up_its_turn(
    sites, pushed, monkeypatch, failure
):
    us, _ = sites
    proofs_in_turn = []

    def fail(*_, **__):
        proofs_in_turn.append(BODY)
        if failure == "not accepted":
            return []
        raise PeerRefused("proxy", 403, b"") if failure == "refused" else PeerTimeout()

    monkeypatch.setattr(body_proofs, "call", fail)
    # Each request between simulated regions resets the registered state of the process.
    monkeypatch.setattr(body_proofs, "_failures", OrderedDict())
    pacing = body_offers.Pacing(must_end=lambda: bool(proofs_in_turn))
    assert us.put("photos/same", SECRET) == 200
    with us.entered():
        with pytest.raises((TransferInterrupted, PeerTimeout)):
            body_offers.send_bodies(client(), [BODY], pacing)
        proofs_in_turn.clear()
        body_offers.send_bodies(client(), [BODY], pacing)
    assert [span.body for span in pushed] == [BODY]
    assert send(us, event_naming(us, BODY)) == "applied"


def test_transfer_that_has_begun_goes_on_without_a_proof(sites, pushed):
    us, _ = sites
    assert us.put("photos/same", SECRET) == 200
    assert send_spans(us, [Span(*BODY, 0, 100)]) == []
    with us.entered():
        body_offers.send_bodies(client(), [BODY], body_offers.Pacing())
    assert pushed == [Span(*BODY, 100, BODY[1] - 100)]


def test_stop_ends_the_read_for_a_proof_but_the_end_of_a_turn_does_not(sites, monkeypatch):
    us, _ = sites
    assert us.put("photos/same", SECRET) == 200
    with us.entered():
        with monkeypatch.context() as patch, pytest.raises(TransferInterrupted):
            patch.setattr(stopping, "is_stopping", lambda: True)
            body_proofs.prove(client(), [BODY], lambda: True)
        assert body_proofs.prove(client(), [BODY], lambda: True) == {BODY[0]}


@pytest.mark.parametrize("size_bytes", [1, BODY[1] - 1, BODY[1] + 1])
def test_proof_with_a_wrong_size_reports_no_damage(sites, size_bytes):
    us, eu = sites
    with us.entered():
        assert call(client(), PROVE_BODIES, [{"body": (BODY[0], size_bytes), "proof": "0"}]) == []
    with eu.entered():
        assert not body_queue.suspects().exists()


def test_object_that_is_sent_again_leaves_no_mark(sites):
    us, eu = sites
    event = event_naming(us, BODY)
    assert send_spans(us, [Span(*BODY, 0, BODY[1])]) == [BODY[0]]
    assert send(us, event) == "applied"
    with us.entered():
        assert body_offers.offer(client(), [BODY])["wanted"] == []
    assert send(us, event) == "duplicate"
    with eu.entered():
        assert list(data_folder().incoming.iterdir()) == []
