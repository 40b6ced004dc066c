"""How clients write and read. Each answer goes into the model, or is judged by it."""

import random
import time
from functools import lru_cache
from itertools import count
from typing import NamedTuple
from xml.etree.ElementTree import fromstring

from tests.life.feature_kit import only_if
from tests.life.model import Place
from tests.life.world.http_calls import Reply

ACCOUNTS = ("alice", "bob")
# In the index, in whole files, and in pieces.
SIZES = {"empty": 0, "tiny": 900, "small": 40_000, "large": 600_000, "huge": 1_300_000}
TRIES = 4
USUAL_HEARTBEAT_SECONDS = 5
TAGS = "<Tagging><TagSet><Tag><Key>step</Key><Value>{}</Value></Tag></TagSet></Tagging>"
BYPASS = {"x-amz-bypass-governance-retention": "true"}


class Body(NamedTuple):
    number: int
    size_bytes: int
    account: str
    is_tagged: bool = False

    def __repr__(self):
        return f"{self.size_bytes} bytes"

    @property
    def data(self):
        return _data(self.number, self.size_bytes)


@lru_cache(maxsize=500)
def _data(number, size_bytes):
    return random.Random(number).randbytes(size_bytes)


class Buckets:
    def __init__(self):
        self.owners = {"plain": "alice", "versions": "alice", "sealed": "bob", "again": "bob"}
        self.numbers = count(1)


def owner_of(life, bucket):
    return life.state(Buckets).owners[bucket]


def new_body(life, bucket, size):
    """Its size tells it from the others. `same` comes again and again, as a logo does."""
    number = 0 if size in ("same", "empty") else next(life.state(Buckets).numbers)
    size_bytes = SIZES["large"] if size == "same" else SIZES.get(size, size)
    return Body(number, size_bytes + number, owner_of(life, bucket), number % 3 == 1)


def balanced(life, number):
    """Return the node to which a balancer sends a client."""
    nodes = only_if(life.main.serving)
    return nodes[(number - 1) % len(nodes)]


def ask(life, node, method, place, query=(), **more):
    """Send a request as the bucket's owner. Without an accident, a few retries must be enough."""
    path = f"/{place.bucket}/{place.key}".removesuffix("/")
    query = dict(query) | ({"versionId": place.version} if place.version else {})
    for attempt in range(TRIES):
        reply = node.s3(owner_of(life, place.bucket), method, path, query, **more)
        if reply or reply.is_refusal or not is_promised(life, node):
            reply.was_retried = attempt > 0
            return reply
        # After a leave, writes wait for the next heartbeat, which the simulation sends less often.
        time.sleep(2**attempt * max(1, life.world.tick_seconds / USUAL_HEARTBEAT_SECONDS))
    raise AssertionError(f"unavailable: {node} answers {method} {place} with {reply}")


def is_promised(life, node):
    return life.is_calm and node.serves and node.site is life.main


def record(life, node, place, body, send):
    """Send a write or a delete, and tell the model."""
    write, process = life.model.begin(place, body), node.process
    if place.version:
        life.model.reopen(place._replace(version=""))
    reply = send()
    if reply.was_retried:
        life.model.begin(place, body)
    if reply.is_refusal:
        life.model.withdraw(place, write)
    elif reply:
        is_alone = len(node.site.nodes) == 1
        orders = {process, *["calm"] * life.is_calm}
        if life.installation.mode != "async":
            orders.add(node.site)
        write.is_acknowledged, write.orders = True, frozenset(orders)
        write.is_safe_at_once = node.site.writes_are_safe and (life.is_calm or not is_alone)
        if body and (version := reply.headers.get("x-amz-version-id", "null")) != "null":
            life.model.add(place._replace(version=version), write)
    return reply


def tags_of(body):
    return {"x-amz-tagging": "a=b"} if body.is_tagged else {}


def put_object(life, node, place, body, headers=()):
    def send():
        return ask(life, node, "PUT", place, body=body.data, headers=tags_of(body) | dict(headers))

    return record(life, node, place, body, send)


def delete_object(life, node, place, headers=BYPASS):
    return record(
        life, node, place, None, lambda: ask(life, node, "DELETE", place, headers=headers)
    )


def read_object(life, node, place):
    """Return the body, None for no object, or else the reply. The bytes are never wrong."""
    reply = ask(life, node, "GET", place)
    if not reply:
        # The version of a delete marker gets 405.
        return None if reply.status in (404, 405) else reply
    written = [one for one in life.model.ever_written(place) if one and one.data == reply.body]
    assert written, f"wrong bytes: {node} answers {place} with {reply}, which nobody wrote there"
    own = [one for one in written if one.account == owner_of(life, place.bucket)]
    assert own, f"let in: {node} gives {place} of {written[0].account} to another account"
    has_tags = "x-amz-tagging-count" in reply.headers
    assert has_tags or not own[0].is_tagged or not life.is_calm, f"lost: the tags of {place}"
    return own[0]


def is_refused_for_its_key(life, found):
    """Such an answer says nothing about the stores. At rest, the key is enabled and all is read."""
    is_disabled = isinstance(found, Reply) and found.text_of("Code") == "KMS.DisabledException"
    return is_disabled and life.model.has_disabled_a_key


def require_possible(life, node, place, found):
    possible = life.model.possible(place)
    law = "stale" if isinstance(found, Body) else "unreadable" if found is not None else "lost"
    assert found in possible, f"{law}: {node} answers {place} with {found}, not with {possible}"


class Row(NamedTuple):
    place: Place
    # None for a delete marker.
    size: str | None
    is_latest: bool


def listing(life, node, bucket):
    """Return all versions of a bucket, or None without an answer."""
    reply = ask(life, node, "GET", Place(bucket, ""), {"versions": ""})
    if not reply:
        return None
    return {
        Row(
            Place(
                bucket, row.findtext("{*}Key"), row.findtext("{*}VersionId").removeprefix("null")
            ),
            row.findtext("{*}Size"),
            row.findtext("{*}IsLatest") == "true",
        )
        for row in fromstring(reply.body)
        if row.tag.endswith(("}Version", "}DeleteMarker"))
    }


def places_in(life, node, bucket):
    return sorted(row.place for row in listing(life, node, bucket) or ())
