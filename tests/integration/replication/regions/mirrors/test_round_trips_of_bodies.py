"""A new large object crosses the line once, with its event, and a known one does not cross it.

Requests for spans run side by side, so each run of requests to one path is one round trip.
"""

import os
import re
from base64 import urlsafe_b64decode
from collections import OrderedDict
from dataclasses import replace
from itertools import groupby
from urllib.parse import parse_qs, urlsplit

import pytest

from cluster.rpc.membership_endpoints import PING
from cluster.transport import PeerClient, PeerUnreachable
from replication.log.member_endpoints import EVENTS
from replication.log.sending import drain, large_transfers, throttling
from replication.models import Delivery, Lane, RegionBody
from replication.regions.sending import region_routes, unsent_bodies, working_addresses
from rs3gw.bodies.body_endpoints import SPANS_PATH, WANTED_BODIES
from rs3gw.bodies.core import body_spans
from rs3gw.bodies.placing import body_receivers
from rs3gw.storage.models import ObjectVersion
from tests.integration.replication.regions.mirrors.mirrored_regions import EU, mirror
from tests.simulation.regions.sites import etag_of, key_of

KIB, MIB = 2**10, 2**20
OFFER, BATCH = WANTED_BODIES.path, EVENTS.path
PATHS = (OFFER, SPANS_PATH, BATCH, PING.path)
ALICE = key_of("alice")


class Link:
    """Two regions, and the requests with which the first has sent to the second.

    Attributes:
        breaks_after: So many requests for spans succeed, and the next one fails; None for all.
    """

    def __init__(self, us, eu):
        self.us, self.eu, self.targets, self.breaks_after = us, eu, [], None

    def recording(self, send):
        def record(client, method, target, *arguments, **options):
            if target.startswith(SPANS_PATH) and len(self.spans()) == self.breaks_after:
                self.breaks_after = None
                raise PeerUnreachable
            self.targets.append(target)
            return send(client, method, target, *arguments, **options)

        return record

    def send(self):
        """Send what waits, and return the path of each round trip."""
        self.targets.clear()
        self.us.skip_waits()
        with self.us.entered():
            for lane in Lane.objects.filter(destination=EU):
                drain.drain(lane.pk)
            for lane_id, stream in large_transfers.due_streams():
                large_transfers.send_stream(lane_id, stream)
        paths = (urlsplit(target).path for target in self.targets)
        return [path for path, _ in groupby(path for path in paths if path in PATHS)]

    def values_of(self, parameter):
        queries = (parse_qs(urlsplit(target).query) for target in self.targets)
        return [value for query in queries for value in query.get(parameter, ())]

    def spans(self):
        return [span for text in self.values_of("spans") for span in body_spans.parse_spans(text)]

    def write(self, key, size_bytes, headers=None):
        text = os.urandom(size_bytes // 2).hex()
        assert self.us.s3(ALICE, "PUT", f"/photos/{key}", body=text, headers=headers).status == 200
        return text

    def copy(self, source, key):
        headers = {"x-amz-copy-source": f"/photos/{source}"}
        assert self.us.s3(ALICE, "PUT", f"/photos/{key}", headers=headers).status == 200

    def has_sent_all(self):
        with self.us.entered():
            return not Delivery.objects.exclude(state="done").exists()


@pytest.fixture
def link(regions, monkeypatch):
    made = Link(*regions)
    monkeypatch.setattr(large_transfers, "wake_streams", lambda _: None)
    # However slow the machine is, a write stays new until a test says otherwise.
    monkeypatch.setattr(unsent_bodies, "NEW_MS", 600_000)
    # Each change of sides would otherwise make the sender forget what it has sent.
    monkeypatch.setattr(unsent_bodies, "begun", OrderedDict())
    monkeypatch.setattr(working_addresses, "worked_at", {})
    for name in ("request", "send_stream"):
        monkeypatch.setattr(PeerClient, name, made.recording(getattr(PeerClient, name)))
    assert made.us.put("photos") == 200
    mirror(made.us, made.eu)
    return made


@pytest.mark.parametrize(
    ("size_bytes", "headers"),
    [(600 * KIB, {}), (3 * MIB, {"x-amz-server-side-encryption": "AES256"}), (20 * MIB, {})],
)
def test_new_object_and_its_event_travel_together(link, size_bytes, headers):
    text = link.write("new", size_bytes, headers)

    assert link.send() == [SPANS_PATH]
    assert link.eu.get("photos/new") == text and link.has_sent_all()


def test_parts_of_a_new_upload_and_their_event_travel_together(link):
    path, texts = "/photos/parts", [os.urandom(size).hex() for size in (3 * MIB, 100 * KIB)]
    begun = link.us.s3(ALICE, "POST", path, {"uploads": ""}).body.decode()
    upload, parts = {"uploadId": re.search("<UploadId>(.*?)<", begun)[1]}, ""
    for number, text in enumerate(texts, start=1):
        part = link.us.s3(ALICE, "PUT", path, upload | {"partNumber": str(number)}, body=text)
        parts += f"<Part><PartNumber>{number}</PartNumber><ETag>{etag_of(text)}</ETag></Part>"
        assert part.status == 200
    document = f"<CompleteMultipartUpload>{parts}</CompleteMultipartUpload>"
    assert link.us.s3(ALICE, "POST", path, upload, body=document).status == 200

    assert link.send() == [SPANS_PATH]
    assert link.eu.get("photos/parts") == "".join(texts)


def test_query_does_not_show_the_name_of_an_object(link):
    link.write("secret-plan", MIB)

    link.send()

    [text] = set(link.values_of("batch"))
    assert b"secret-plan" not in urlsafe_b64decode(text + "==")


def test_copy_is_offered_and_not_sent(link):
    text = link.write("first", 2 * MIB)
    link.send()
    unsent_bodies.begun.clear()
    link.copy("first", "second")

    assert link.send() == [OFFER, BATCH]
    assert link.eu.get("photos/second") == text


def test_rename_of_an_old_object_is_offered_and_not_sent(link):
    text = link.write("first", 2 * MIB)
    link.send()
    unsent_bodies.begun.clear()
    link.copy("first", "second")
    with link.us.entered():
        ObjectVersion.objects.filter(key="first").delete()
        known = {"size_bytes": len(text), "is_needed": True, "is_settled": True, "since_ms": 1}
        sha256 = ObjectVersion.objects.get(key="second").sha256
        RegionBody.objects.update_or_create(pk=sha256, defaults=known | {"was_protected": True})

    assert link.send() == [OFFER, BATCH]
    assert link.eu.get("photos/second") == text


def test_write_that_has_waited_is_offered_and_its_event_travels_with_it(link, monkeypatch):
    text = link.write("late", 2 * MIB)
    monkeypatch.setattr(unsent_bodies, "NEW_MS", -1000)

    assert link.send() == [OFFER, SPANS_PATH]
    assert link.eu.get("photos/late") == text


def test_broken_transfer_of_a_new_object_resumes(link):
    text, link.breaks_after = link.write("new", 4 * MIB), 2
    link.send()
    arrived_bytes = sum(span.length for span in link.spans())
    assert link.eu.get("photos/new") == 404

    assert link.send()[-2:] == [OFFER, SPANS_PATH]
    assert 0 < arrived_bytes == len(text) - sum(span.length for span in link.spans())
    assert link.eu.get("photos/new") == text


def test_receiver_with_little_room_asks_for_an_offer(link, monkeypatch):
    monkeypatch.setattr(body_receivers, "takes_bodies_itself", lambda _: False)
    monkeypatch.setattr(body_receivers, "share_out", lambda _, answer, *__: answer)
    text = link.write("new", 2 * MIB)

    assert link.send() == [SPANS_PATH, OFFER, SPANS_PATH]
    assert link.eu.get("photos/new") == text


def test_receiver_that_ignores_the_carried_batch_gets_it_afterwards(link, monkeypatch):
    """A node of 0.5.0 reads only `spans` from the query."""
    send = PeerClient.send_stream
    monkeypatch.setattr(
        PeerClient,
        "send_stream",
        lambda client, method, target, *more, **options: send(
            client, method, target.partition("&")[0], *more, **options
        ),
    )
    text = link.write("new", 2 * MIB)

    assert link.send() == [SPANS_PATH, BATCH]
    assert link.eu.get("photos/new") == text


def test_only_the_bodies_cross_a_line_with_a_limit(link, monkeypatch):
    monkeypatch.setattr(throttling, "lowest_limit", lambda *_: 1000.0 * MIB)
    link.write("new", 2 * MIB)

    assert link.send() == [OFFER, SPANS_PATH, BATCH]
    assert link.values_of("batch") == []


def test_region_with_several_addresses_is_pinged_only_at_first_and_after_a_failure(
    link, monkeypatch
):
    destination_of = region_routes.region_destination
    monkeypatch.setattr(
        region_routes,
        "region_destination",
        lambda region: replace(destination_of(region), addresses=(f"{EU}:7", f"{EU}:8")),
    )
    working_addresses.worked_at.clear()
    link.write("small", KIB)
    assert link.send() == [PING.path, BATCH]

    link.write("large", 2 * MIB)
    assert link.send() == [SPANS_PATH]

    link.write("broken", 2 * MIB)
    link.breaks_after = 0
    link.send()
    assert link.send()[0] == PING.path
