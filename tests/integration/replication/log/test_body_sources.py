"""A read asks the sources of a body in one order, and each continues where the last one ended."""

import hashlib
import os
from contextlib import contextmanager

import pytest

from cluster import transport
from rs3gw.bodies import (
    backup_bodies,
    body_holders,
    body_reads,
    copy_counts,
    region_bodies,
    tiered_bodies,
)
from rs3gw.storage.disks import blobs, s3_bodies
from rs3gw.storage.errors import BodyLost, BodyMissing, BodyStoreDown

DATA = os.urandom(200_000)
NAME = hashlib.sha256(DATA).hexdigest()
MEMBERS = ["a", "b", "c", "d"]


class Sources:
    """Each has the body up to its offset in `ends`, and then calls its function in `then`."""

    def __init__(self):
        self.ends, self.then, self.asked = {}, {}, []

    def read(self, name, start, length):
        self.asked.append(name)
        if piece := DATA[start : min(start + length, self.ends.get(name, 0))]:
            yield piece
        self.then.get(name, lambda: None)()


@pytest.fixture
def sources(region, monkeypatch):
    made = Sources()

    @contextmanager
    def open_stream(client, _path, *, start, length, **_):
        if not (chunks := list(made.read(client.name, start, length))):
            raise transport.PeerRefused("It has none.", status=404, body=b"")
        yield chunks

    for number, name in enumerate(MEMBERS, start=2):
        region.add(name, number << 8)
    monkeypatch.setattr(transport.PeerClient, "open_stream", open_stream)
    monkeypatch.setattr(body_holders, "holder_ids", lambda _: MEMBERS[:2])
    monkeypatch.setattr(s3_bodies, "open_range", lambda *span: (made.read("store", *span[2:]), ""))
    monkeypatch.setattr(tiered_bodies, "read", lambda *span: made.read("class", *span[2:]))
    monkeypatch.setattr(backup_bodies, "find", lambda names: "backup" in made.ends and set(names))
    monkeypatch.setattr(backup_bodies, "read", lambda span: made.read("backup", *span[2:]))
    monkeypatch.setattr(region_bodies, "read", lambda _, span: made.read("region", *span[2:]))
    return made


def read(start=0, **options):
    return b"".join(
        body_reads.read_body_range(NAME, len(DATA), start, len(DATA) - start, **options)
    )


def raising(error):
    def fail():
        raise error

    return fail


def test_each_source_continues_where_the_last_one_ended(sources):
    sources.ends = {"store": 10, "b": 20, "class": 30, "backup": 40, "region": len(DATA)}
    assert read(start=5) == DATA[5:]
    assert list(dict.fromkeys(sources.asked)) == ["store", *MEMBERS, "class", "backup", "region"]
    with pytest.raises(BodyMissing, match="its backup cannot be read"):
        read(asks_regions=False)


@pytest.mark.parametrize(("keeper", "asked"), [("d", ["a", "d"]), ("c", ["a", "d", "b", "c"])])
def test_member_that_the_census_names_is_asked_next_but_not_alone(
    sources, monkeypatch, keeper, asked
):
    monkeypatch.setattr(copy_counts, "nodes_with", lambda _: {NAME: {"d"}})
    sources.ends = {keeper: len(DATA)}
    assert read() == DATA
    assert sources.asked == ["store", *asked]


@pytest.mark.parametrize(
    ("silent", "error", "expected"),
    [
        ("", None, BodyLost),
        ("store", BodyStoreDown("down"), BodyStoreDown),
        ("c", transport.PeerUnreachable("down"), BodyMissing),
        ("class", BodyMissing(), BodyMissing),
        ("region", BodyMissing(), BodyMissing),
    ],
)
def test_body_is_lost_only_if_every_source_has_answered(sources, silent, error, expected):
    sources.then = {silent: raising(error)}
    with pytest.raises(expected) as caught:
        read()
    assert caught.type is expected


def test_body_that_moves_to_this_node_during_the_search_is_found(sources):
    sources.then = {"a": blobs.stage([DATA]).install}
    assert read() == DATA


def test_wrong_bytes_of_a_region_are_not_completed_from_a_disk(sources):
    sources.ends = {"region": 100}
    sources.then = {"a": blobs.stage([DATA]).install, "region": raising(BodyLost())}
    with pytest.raises(BodyLost):
        read()
