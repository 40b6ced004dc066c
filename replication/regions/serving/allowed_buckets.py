"""Tells a region which of its buckets may read through, because the rules are not stored there.

A new offer is sent at once, and all offers come with the report of links every minute. An offer
grants nothing: the source checks its rules at each read.

An offer lists each bucket as `NAME`, and as `NAME/OWNER`, which earlier releases leave out.
"""

import json
from collections.abc import Collection, Iterable
from http import HTTPStatus

from django.db.models import F
from django.http import HttpRequest, HttpResponse

from cluster import selectors as cluster_selectors
from cluster.errors import PeerError, PeerRefused
from cluster.peer.auth import signed
from replication.core.rules import Rule
from replication.log import ask_members
from replication.log.errors import ControlError
from replication.log.peer_views import refuse
from replication.models import BucketReplicationConfig, ReplicationRegion
from replication.regions.serving import region_requests
from rs3gw.storage import commit
from rs3gw.storage.core.names import check_bucket_name
from rs3gw.storage.models import Bucket

PATH = "/_cluster/read/offer"
MEMBER_PATH = "/_cluster/read/offered"
ENTRY_CHARS_MAX = 160


def made_to(region: str) -> list[str]:
    """Return the buckets of a region that may read through to this one."""
    rules = BucketReplicationConfig.in_effect.filter(
        region__name=region, is_enabled=True, read_through=True
    )
    rows = rules.select_related("region")
    return sorted({entry for row in rows for entry in _entries(row.to_rule())})


def _entries(rule: Rule) -> list[str]:
    name = rule.target_bucket
    return [name, f"{name}/{rule.owner}"] if rule.owner else [name]


def send(rule: Rule) -> None:
    """Offer a rule that is about to be saved; refuse it if a release is too old for it."""
    older = cluster_selectors.nodes_without("read-through")
    try:
        region_requests.ask(
            rule.region, PATH, {"buckets": [*made_to(rule.region), *_entries(rule)]}
        )
    except PeerError as error:
        if isinstance(error, PeerRefused) and error.status == HTTPStatus.NOT_FOUND:
            older.append(rule.region)
    if older:
        raise ControlError(
            f"Upgrade {', '.join(older)} first: older releases do not support read-through."
        )


def sources_of(bucket_name: str, owner: str) -> tuple[str, ...]:
    """Return the regions that a bucket here may read from, by priority."""
    regions = ReplicationRegion.objects.values_list("name", "read_through_buckets")
    return tuple(region for region, offer in regions if _includes(offer or (), bucket_name, owner))


def _includes(offer: Collection[str], name: str, owner: str) -> bool:
    names_owner = any(entry.startswith(f"{name}/") for entry in offer)
    return (f"{name}/{owner}" if names_owner else name) in offer


def _is_valid(entry: object) -> bool:
    is_short = isinstance(entry, str) and len(entry) <= ENTRY_CHARS_MAX
    return is_short and not check_bucket_name(_name_in(str(entry)))


def _name_in(entry: str) -> str:
    return entry.partition("/")[0]


def save(region: str, buckets: Iterable[str]) -> None:
    row = ReplicationRegion.objects.filter(name=region)
    names = set(filter(_is_valid, buckets))
    changed = names ^ set(row.values_list("read_through_buckets", flat=True).first() or ())

    def write() -> None:
        row.update(read_through_buckets=sorted(names))
        # S3 requests cache the sources with the settings of their bucket.
        offered = Bucket.objects.filter(name__in=set(map(_name_in, changed)))
        offered.update(settings_revision=F("settings_revision") + 1)

    if changed:
        commit.run(write)


@region_requests.answering
def from_region(region: str, question: region_requests.Question) -> bytes:
    save(region, question["buckets"])
    body = json.dumps({"region": region, "buckets": question["buckets"]}).encode()
    ask_members.notify(
        cluster_selectors.registered_peers(),
        lambda client: client.request("POST", MEMBER_PATH, body=body).body,
    )
    return b""


@signed()
def from_member(request: HttpRequest) -> HttpResponse:
    try:
        offer = json.loads(request.peer_body)  # type: ignore[attr-defined]
        save(offer["region"], offer["buckets"])
    except (ValueError, KeyError, TypeError):
        return refuse(HTTPStatus.BAD_REQUEST, "MalformedRequest", "Send region and buckets.")
    return HttpResponse()
