"""The parts of another region's object go to the members that have room for them."""

import hashlib
import json
from collections import Counter, defaultdict

import pytest

from cluster import selectors, transport
from replication.log.receiving import body_possession
from rs3gw.bodies import member_room
from rs3gw.bodies.core.node_room import Room
from rs3gw.bodies.placing import body_receivers
from rs3gw.storage.core.checksums import is_hash
from rs3gw.storage.errors import RegionFull
from tests.integration.replication.repair.healing.region import create_row, respond

GIB = 2**30
OWN, OTHERS = "node-1", ["node-2", "node-3", "node-4"]


def parts(count):
    return {hashlib.sha256(b"%d" % number).hexdigest(): GIB for number in range(count)}


class Members:
    """Four nodes with room for ten parts each, which keep two copies."""

    def __init__(self):
        self.free_parts, self.down = defaultdict(lambda: 10), set()
        self.stored, self.begun = defaultdict(set), defaultdict(dict)

    def request(self, name, body):
        if name in self.down:
            raise transport.PeerUnreachable
        wanted = set(filter(is_hash, json.loads(body)["take"])) - self.stored[name]
        return respond({"wanted": list(wanted), "missing": self.begun[name]})


@pytest.fixture
def members(region, settings, monkeypatch):
    settings.RS3GW_REPLICATION_FACTOR, made = 2, Members()
    for name in OTHERS:
        create_row(name)
    selectors.invalidate_cache()
    monkeypatch.setattr(member_room, "room_of", lambda n: Room(made.free_parts[n] * GIB, 2**40))
    monkeypatch.setattr(
        transport.PeerClient, "request", lambda one, *_, body, **__: made.request(one.name, body)
    )
    return made


def answer_to(sizes, other_bytes=(0, 0)):
    return body_receivers.share_out(sizes, {"wanted": list(sizes)}, other_bytes, "eu-west-1")


def shares_of(answer):
    return Counter(answer.get("receivers", {}).get(name, OWN) for name in answer["wanted"])


def test_node_with_ample_room_takes_all_parts(members):
    members.free_parts[OWN] = 1000
    assert shares_of(answer_to(parts(16))) == {OWN: 16}


def test_object_may_be_larger_than_any_node(members):
    shares = shares_of(answer_to(parts(16)))
    assert shares.total() == 16 and max(shares.values()) <= 10


def test_nodes_that_are_full_or_down_get_no_part(members):
    members.free_parts[OWN], members.down = 0, {"node-2"}
    assert shares_of(answer_to(parts(10))).keys() == {"node-3", "node-4"}


@pytest.mark.parametrize(("count", "before", "after"), [(21, 0, 0), (5, 0, 16), (5, 31, 0)])
def test_object_whose_copies_do_not_fit_is_refused_beforehand(members, count, before, after):
    with pytest.raises(RegionFull):
        answer_to(parts(count), (before * GIB, after * GIB))


@pytest.mark.parametrize("member", OTHERS)
def test_interrupted_transfer_goes_on_where_its_bytes_are(members, member):
    whole, begun = parts(2)
    members.stored[member], members.begun[member] = {whole}, {begun: [(5, GIB)]}
    answer = answer_to(parts(2))
    assert (answer["wanted"], answer["receivers"]) == ([begun], {begun: member})
    assert answer["missing_at"] == {member: {begun: [(5, GIB)]}}


@pytest.fixture
def answer_to_stored(members, monkeypatch):
    """Return a function that offers stored parts to a full node."""
    monkeypatch.setattr(body_possession, "not_shown", lambda _, bodies, **__: set(dict(bodies)))
    members.free_parts[OWN] = 0
    return lambda sizes: body_possession.with_bodies_to_show("eu-west-1", sizes, {"wanted": []})


def test_bodies_to_show_go_to_members_that_have_room(answer_to_stored):
    assert shares_of(answer_to_stored(parts(15))) == {"node-2": 5, "node-3": 5, "node-4": 5}


def test_full_region_still_asks_for_proofs(members, answer_to_stored):
    members.free_parts.update(dict.fromkeys(OTHERS, 0))
    assert answer_to_stored(parts(2))["provable"] == sorted(parts(2))


def test_body_to_show_goes_on_where_its_bytes_are(members, answer_to_stored):
    [name] = parts(1)
    members.free_parts["node-4"], members.begun["node-4"] = 0, {name: [(5, GIB)]}
    answer = answer_to_stored(parts(1))
    assert answer["receivers"] == {name: "node-4"}
    assert answer["missing_at"] == {"node-4": {name: [(5, GIB)]}}
