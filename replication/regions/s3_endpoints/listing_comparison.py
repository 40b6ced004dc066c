"""Compares a bucket with its copy in an S3 region, by listing the copy.

Only the newest state of each key is compared, up to a thousand keys per listing. An object's mark
is read only if the listing does not match the expected copy.
"""

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass
from itertools import groupby

from django.conf import settings

from replication.core.events import EventKind
from replication.core.index_digest import Item
from replication.core.rules import Rule
from replication.log.core.circuit_breaker import Outcome
from replication.log.errors import DestinationRefused, EventRefused
from replication.log.senders import Original
from replication.log.status import owed_changes
from replication.log.status.rule_index import rules_beside
from replication.regions.core.copy_comparison import ATTRIBUTE, ComparisonResponse, KeyRange
from replication.regions.s3_endpoints.copy_marks import CopyMark
from replication.regions.s3_endpoints.copy_states import destination_state
from replication.regions.s3_endpoints.core import (
    SIDECAR_KEY,
    ListedObject,
    SourceIdentity,
    is_copy_proven_by_listing,
    is_out_of_date,
    item_if_written_here,
)
from replication.regions.s3_endpoints.endpoint_connection import Connection, RemoteKey
from replication.regions.s3_endpoints.errors import ignoring, is_bucket_missing, translate_errors
from replication.regions.s3_endpoints.feature_detection import ASK_FOR_ENCRYPTION
from replication.regions.s3_endpoints.key_sync import has_tags, head_or_none
from replication.regions.s3_endpoints.outgoing import copy_identity, event_for_version
from replication.regions.s3_endpoints.resumable_uploads import RemoteObject
from replication.regions.transforms.core.event_rewriting import body_steps, rewrite_event
from rs3gw.common import hlc
from rs3gw.storage import selectors
from rs3gw.storage.core.objects import NULL_VERSION, Entry
from rs3gw.storage.core.upload_check import Content
from rs3gw.storage.models import Bucket

LISTED_MAX = 1000
# Placeholder for an object that this node may not read.
UNREADABLE = RemoteObject(mark=CopyMark(), content=Content())


@dataclass(frozen=True, slots=True)
class Copy:
    """A bucket in an S3 region; `incarnation` is its source's, as the destination names it."""

    connection: Connection
    bucket: str
    incarnation: str

    def at(self, key: str) -> RemoteKey:
        return RemoteKey(self.connection, self.bucket, key)


@dataclass(frozen=True, slots=True)
class _Listing:
    """A page of objects up to the key `until`, which is "" on the last page."""

    objects: Mapping[str, ListedObject]
    until: str = ""

    def covers(self, key: str) -> bool:
        return not self.until or key <= self.until


@dataclass(frozen=True, slots=True)
class _ExpectedKey:
    """The expected state of a key in the copy.

    Attributes:
        originals: The key's versions and attributes that the rule selects.
        newest: The current version, which may be a delete; `entry` is its index entry.
    """

    originals: Sequence[Original]
    newest: Original
    entry: Entry

    @property
    def key(self) -> str:
        return self.newest.item.key

    @property
    def rule(self) -> Rule:
        assert self.newest.parcel.rule is not None
        return self.newest.parcel.rule

    @property
    def identity(self) -> SourceIdentity | None:
        """The version that should be there, None if nothing should."""
        return None if self.entry.is_delete() else copy_identity(self.entry, self.rule)

    def is_confirmed_by(self, listing: _Listing) -> bool:
        """Return whether a listing alone shows that the copy is as it should be."""
        listed = listing.objects.get(self.key)
        if listed is None:
            return self.identity is None and listing.covers(self.key)
        if self.identity is None or body_steps(self.rule):
            return False
        return is_copy_proven_by_listing(
            listed,
            etag=self.entry.etag,
            size_bytes=self.entry.size_bytes,
            written_ms=hlc.physical_ms(self.entry.hlc),
        )

    def items_to_send(self, there: SourceIdentity | None) -> set[Item]:
        """Return the items to send, given the remote object: the newest state, and its delete."""
        version_id = NULL_VERSION if there is None else there.version_id
        deletes = {
            original.item
            for original in self.originals
            if original.item.kind == "tombstone" and original.item.version_id == version_id
        }
        return {self.newest.item} | (deletes if version_id != NULL_VERSION else set())

    def new_tags(self) -> Item | None:
        """Return the change of its tags since it was written, None when there was none."""
        for original in self.originals:
            is_tagging = original.parcel.event.kind == EventKind.PUT_OBJECT_TAGGING
            if is_tagging and _is_same_write(original, self.entry):
                return original.item
        return None


def _is_same_write(original: Original, entry: Entry) -> bool:
    written = entry.as_written()
    return (original.item.actor, original.item.seq) == (written.actor, written.seq)


def compare(copy: Copy, span: KeyRange, originals: Sequence[Original]) -> ComparisonResponse:
    """Return the items that a copy lacks, and its other objects that this region wrote.

    Raises:
        PeerError: The region does not answer, or refuses this node.
        EventRefused: The region's listing is unusable.
    """
    if not span.has_same_keys:
        # Renamed keys cannot be traced back to keys here, so only the named ones are compared.
        first = min((original.item.key for original in originals), default="")
        lacking, _ = _compare_expected(copy, _list(copy, first[:-1]), originals)
        return ComparisonResponse(lacking=frozenset(lacking))
    listing = _list(copy, span.after)
    until = "" if span.until and listing.covers(span.until) else listing.until
    end = until or span.until
    named = [original for original in originals if not end or original.item.key <= end]
    lacking, others = _compare_expected(copy, listing, named)
    keys = {original.item.key for original in named}
    unnamed = [
        key
        for key in listing.objects
        if key not in keys and (not end or key <= end) and not SIDECAR_KEY.fullmatch(key)
    ]
    written_hlc = {}
    for key, head in _head_all(copy, unnamed).items():
        there = head.mark.identity
        if there and (item := item_if_written_here(copy.incarnation, key, there)):
            written_hlc[item] = there.hlc
    return ComparisonResponse(
        until=until,
        lacking=frozenset(lacking),
        others=(*others, *written_hlc),
        written_hlc=written_hlc,
        unnamed=len(unnamed),
    )


def _list(copy: Copy, after: str) -> _Listing:
    """Return the objects that follow a key, at most `LISTED_MAX`."""
    start = {"StartAfter": after} if after else {}
    page = {}
    with translate_errors(copy.connection.address), ignoring(is_bucket_missing):
        page = copy.connection.client.list_objects_v2(
            Bucket=copy.bucket, MaxKeys=LISTED_MAX, **start
        )
    objects = {
        str(row["Key"]): ListedObject(
            etag=str(row.get("ETag", "")).strip('"'),
            size_bytes=int(row["Size"]),
            modified_ms=int(row["LastModified"].timestamp() * 1000),
        )
        for row in page.get("Contents", [])
    }
    keys = list(objects)
    if not page.get("IsTruncated"):
        return _Listing(objects)
    if not keys or keys[0] <= after or keys != sorted(keys):
        raise EventRefused(
            f"{copy.connection.address} does not list {copy.bucket} sorted by key, so the bucket "
            "cannot be compared. Use an endpoint that does."
        )
    return _Listing(objects, until=keys[-1])


def _compare_expected(
    copy: Copy, listing: _Listing, originals: Sequence[Original]
) -> tuple[set[Item], list[Item]]:
    """Return which originals are missing, and the older versions that the copy has instead."""
    source = selectors.find_bucket(originals[0].parcel.event.bucket) if originals else None
    if source is None:
        return set(), []
    expected = list(_expected_keys(source, originals))
    unclear = [
        one for one in expected if not one.is_confirmed_by(listing) or _may_be_plain(copy, one)
    ]
    keys = [one.key for one in unclear if one.key in listing.objects or not listing.covers(one.key)]
    heads = _head_all(copy, keys)
    lacking: set[Item] = set()
    older: list[Item] = []
    for one in unclear:
        if not _remote_object_differs(copy, source, one, heads.get(one.key)):
            continue
        there = heads[one.key].mark.identity if one.key in heads else None
        lacking |= one.items_to_send(there)
        if there is not None:
            older.append(Item(one.key, one.newest.item.version_id, there.actor, there.seq, "live"))
    intact = [one for one in expected if one.newest.item not in lacking]
    return lacking | _missing_tag_changes(copy, source, intact), older


def _may_be_plain(copy: Copy, one: _ExpectedKey) -> bool:
    """Return whether the copy of an encrypted object may be plain text, which no listing shows."""
    if not one.entry.headers.encryption:
        return False
    features, has_parts = copy.connection.features, bool(one.entry.parts)
    with translate_errors(copy.connection.address):
        return features.ignores_encryption(copy.bucket, ASK_FOR_ENCRYPTION, has_parts=has_parts)


def _expected_keys(source: Bucket, originals: Sequence[Original]) -> Iterator[_ExpectedKey]:
    """Yield the keys whose owed state is among the originals."""
    by_key = {key: list(group) for key, group in groupby(originals, lambda o: o.parcel.event.key)}
    newest = selectors.newest_entries(source, list(by_key))
    for key, group in by_key.items():
        entry, rule = newest.get(key), group[0].parcel.rule
        if entry and rule and not any(_is_same_write(original, entry) for original in group):
            entry = owed_changes.newest_state(source, key, rules_beside(rule))
        for original in group:
            if entry and original.item.kind != ATTRIBUTE and _is_same_write(original, entry):
                yield _ExpectedKey(group, original, entry)


def _remote_object_differs(
    copy: Copy, source: Bucket, one: _ExpectedKey, head: RemoteObject | None
) -> bool:
    """Return whether sending a key would change the remote object, which may be None."""
    found = None
    if head is not None:
        found = destination_state(
            copy.at(one.key), source, one.entry.key, head, one.entry, one.rule
        )
    return is_out_of_date(one.identity, found)


def _head(copy: Copy, key: str) -> RemoteObject | None:
    try:
        with translate_errors(copy.connection.address):
            return head_or_none(copy.at(key))
    except EventRefused:
        return UNREADABLE
    except DestinationRefused as error:
        if error.outcome is not Outcome.CONFIG_ERROR:
            raise
        return UNREADABLE


def _head_all(copy: Copy, keys: Sequence[str]) -> dict[str, RemoteObject]:
    """Return the remote objects of those keys that have one."""
    heads = copy.connection.uploads().run(lambda key: _head(copy, key), keys)
    return {key: head for key, head in zip(keys, heads, strict=True) if head is not None}


def _missing_tag_changes(copy: Copy, source: Bucket, intact: Sequence[_ExpectedKey]) -> set[Item]:
    """Return the tag changes that have not arrived; listings do not include tags."""
    if not copy.connection.features.known.tags:
        return set()
    asked: list[tuple[str, Item, Mapping[str, str]]] = []
    for one in intact:
        change = one.new_tags()
        entry = selectors.find_entry(source, one.entry.key) if change is not None else None
        if change is not None and entry is not None:
            event = rewrite_event(
                event_for_version(source, entry), one.rule, own_region=settings.RS3GW_REGION
            )
            asked.append((one.key, change, event.payload.get("tags", {})))

    def is_there(question: tuple[str, Item, Mapping[str, str]]) -> bool:
        key, _, tags = question
        with translate_errors(copy.connection.address):
            return has_tags(copy.at(key), tags)

    answers = copy.connection.uploads().run(is_there, asked)
    return {change for (_, change, _), is_same in zip(asked, answers, strict=True) if not is_same}
