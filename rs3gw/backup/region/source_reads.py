"""Reads from the region's backups: at their destination, or through the member that can."""

import logging
import math
from collections.abc import Iterator, Sequence
from contextlib import contextmanager, suppress
from functools import partial
from typing import Annotated, TypedDict

import msgspec

from cluster import selectors as cluster
from cluster.core.node import NodeInfo
from cluster.errors import PeerError
from cluster.peer.serving import Caller, serve
from cluster.rpc import JSON_OBJECT, Endpoint, bytes_of, call, json_of, query_of
from rs3gw.backup.core.backup_format import BackupError
from rs3gw.backup.core.pack_format import PIECE_BYTES
from rs3gw.backup.core.region_format import HeadName, Index
from rs3gw.backup.packs import pack_reads
from rs3gw.backup.packs.pack_catalog import open_catalog
from rs3gw.backup.region import backup_sources
from rs3gw.backup_status import node_backups
from rs3gw.backup_status.core.backup_plans import Source
from rs3gw.bodies import backup_bodies
from rs3gw.bodies.core.body_spans import Span
from rs3gw.common import clock, identity, json_codec, path_checks, process_state
from rs3gw.common.errors import SealError
from rs3gw.common.json_codec import Count

logger = logging.getLogger(__name__)
ANSWER_BYTES_MAX = 4 * PIECE_BYTES
TIMEOUT_SECONDS = 30.0
FIND_NAMES_MAX = 2000
# By the ID of a source. An earlier destination that is gone must not delay every read.
_failed_at: dict[str, float] = process_state.resettable({})
Hash = Annotated[str, msgspec.Meta(pattern=r"\A[0-9a-f]{64}\Z")]


class RangeQuery(TypedDict):
    sha256: Hash
    start: Count
    end: Count


class IndexQuery(TypedDict):
    backup: str


#: Answers which of these bodies are in the backups that this node can read.
FIND = Endpoint(
    "POST", "/_cluster/backups/find", request=json_of(list[Hash]), answer=json_of(list[str])
)
#: Answers up to 4 MiB of a body out of those backups, or nothing.
READ = Endpoint(
    "GET",
    backup_bodies.PATH,
    request=query_of(RangeQuery),
    answer=bytes_of("application/octet-stream"),
    timeout_seconds=TIMEOUT_SECONDS,
)
#: Answers which bodies have the index of a backup; none if this node cannot read it.
INDEX = Endpoint(
    "GET",
    "/_cluster/backups/index",
    request=query_of(IndexQuery),
    answer=JSON_OBJECT.converted(partial(json_codec.decode, Index), json_codec.encode),
    timeout_seconds=TIMEOUT_SECONDS,
)


def find(names: Sequence[str], backup: str = "") -> set[str]:
    """Return the bodies that the catalogs have; with a `backup`, ask only where that one is."""
    found = _find_here(names, backup)
    for node in _members_with_sources(backup):
        rest = [name for name in names if name not in found]
        with suppress(PeerError):
            for start in range(0, len(rest), FIND_NAMES_MAX):
                answer = call(node, FIND, rest[start : start + FIND_NAMES_MAX])
                found.update(answer)
    return found


def read(span: Span) -> Iterator[bytes]:
    start, end = span.start, span.start + span.length
    for chunk in _read_here(span.sha256, start, end):
        start += len(chunk)
        yield chunk
    for node in _members_with_sources():
        with suppress(PeerError):
            while start < end and (
                chunk := call(node, READ, RangeQuery(sha256=span.sha256, start=start, end=end))
            ):
                start += len(chunk)
                yield chunk


def read_index(backup: str) -> Index | None:
    index = _index_here(backup)
    for node in _members_with_sources():
        with suppress(PeerError):
            index = index if index.blocks else call(node, INDEX, IndexQuery(backup=backup))
    return index if index.blocks else None


@serve(FIND)
def handle_find(_: Caller, names: list[str]) -> list[str]:
    return sorted(_find_here(names))


@serve(READ)
def handle_read(_: Caller, query: RangeQuery) -> bytes:
    end = min(query["end"], query["start"] // PIECE_BYTES * PIECE_BYTES + ANSWER_BYTES_MAX)
    return b"".join(_read_here(query["sha256"], query["start"], end))


@serve(INDEX)
def handle_index(_: Caller, query: IndexQuery) -> Index:
    return _index_here(query["backup"])


def _find_here(names: Sequence[str], backup: str = "") -> set[str]:
    found: set[str] = set()
    for source in _own_sources(backup):
        with _logged_errors(source), open_catalog(backup_sources.catalog_path(source)) as catalog:
            found.update(filter(catalog.copies, names))
    return found


def _read_here(sha256: str, start: int, end: int) -> Iterator[bytes]:
    for source in _own_sources():
        with _logged_errors(source):
            with open_catalog(backup_sources.catalog_path(source)) as catalog:
                copies = catalog.copies(sha256)
            for chunk in pack_reads.read_range(
                backup_sources.open_store(source), copies, start, end
            ):
                start += len(chunk)
                yield chunk
        if start >= end:
            return


def _index_here(backup: str) -> Index:
    for source in _own_sources():
        for name in HeadName.among({backup}.intersection(source.backups)):
            with _logged_errors(source):
                return backup_sources.open_store(source).read_head(name).index
    return Index()


def _sources(backup: str) -> list[Source]:
    return [one for one in node_backups.sources() if not backup or backup in one.backups]


def _own_sources(backup: str = "") -> list[Source]:
    """Return first those that have not failed, and of them the one with the newest backup."""
    own = [one for one in _sources(backup) if one.node_id == identity.load().node_id]
    own.sort(key=lambda one: one.backups[-1:], reverse=True)
    own.sort(key=lambda one: _failed_at.get(one.id, -math.inf))
    return [one for one in own if path_checks.may_exist(backup_sources.catalog_path(one))]


def _members_with_sources(backup: str = "") -> list[NodeInfo]:
    node_ids = {one.node_id for one in _sources(backup)}
    return [node for node in cluster.routable() if node.node_id in node_ids and not node.is_self]


@contextmanager
def _logged_errors(source: Source) -> Iterator[None]:
    """The next source may work."""
    try:
        yield
    except (BackupError, SealError) as error:
        _failed_at[source.id] = clock.monotonic()
        logger.warning("a backup cannot be read: %s", error.message)
