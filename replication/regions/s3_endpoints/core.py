"""Decides how to bring a key at another provider's S3 endpoint up to date.

Each copy carries its source's identity in its metadata. So nothing is sent twice, an older write
never replaces a newer one, and this region deletes only objects that it wrote.

Comparisons first use size, entity tag and time from a listing. Only where those do not match do
they read the identity.
"""

import hashlib
import re
from collections.abc import Sequence
from dataclasses import dataclass, replace
from enum import StrEnum
from itertools import accumulate

from replication.core.index_digest import Item
from rs3gw.storage.core.capabilities import Capabilities
from rs3gw.storage.core.objects import PartInfo

# Reserved: user metadata of this name is replaced on the way.
IDENTITY_NAME = "rs3gw-source"
# Metadata of a transformed copy: the size and ETag of the bytes that were sent.
CONTENT_NAME = "rs3gw-sent"
# If an object's metadata has no room for these, a sidecar object holds them.
SIDECAR_KEY = re.compile(r"rs3gw-source/[0-9a-f]{64}")
FORMAT = "1"
# Larger bodies are sent as multipart uploads, which survive a restart.
SINGLE_BYTES_MAX = 64 * 2**20
PIECE_BYTES = 16 * 2**20
S3_PART_BYTES_MIN = 5 * 2**20
_AS_AMAZON = Capabilities()
MS_PER_SECOND = 1000


@dataclass(frozen=True, slots=True, kw_only=True)
class SourceIdentity:
    """Identifies the source version of a copy.

    Attributes:
        version_id: The version's id at its source; `null` without versioning.
        content: Hash of the source's bytes.
        shape: Hash of the rule's transforms and storage class; "" for none.
        rule_revision: Revision of the rule that sent it; for information only.
        place: The copy's `location_hash`. Servers copy metadata with an object, so an identity
            alone does not prove that this region wrote the object that carries it.
    """

    actor: int
    seq: int
    hlc: int
    version_id: str
    content: str
    shape: str = ""
    rule_revision: int = 0
    place: str = ""

    def to_text(self) -> str:
        """Return the value of its metadata: printable ASCII, below 300 characters."""
        dot = f"{self.actor}.{self.seq}"
        source = (dot, self.hlc, self.version_id, self.content)
        return "/".join(map(str, (FORMAT, *source, self.shape, self.rule_revision, self.place)))

    def order_key(self) -> tuple[int, int, int]:
        """Return the total order of writes."""
        return (self.hlc, self.actor, self.seq)

    def is_same_copy(self, other: SourceIdentity | None) -> bool:
        """Return whether both are the same version with the same transforms."""
        return other is not None and _copy_key(self) == _copy_key(other)


def _copy_key(identity: SourceIdentity) -> tuple[object, ...]:
    return (identity.actor, identity.seq, identity.content, identity.shape)


def location_hash(incarnation: str, key: str) -> str:
    """Return a short hash of a key and its bucket's incarnation at the destination."""
    text = f"{incarnation}/{key}".encode(errors="surrogatepass")
    return hashlib.sha256(text).hexdigest()[:16]


def sidecar_key(key: str, etag: str) -> str:
    """Return the key of the sidecar object that holds a copy's identity."""
    text = f"{etag}/{key}".encode(errors="surrogatepass")
    return f"rs3gw-source/{hashlib.sha256(text).hexdigest()}"


def parse_identity(text: str) -> SourceIdentity | None:
    """Parse the output of `SourceIdentity.to_text`; return None for any other text."""
    fields = text.split("/")
    if len(fields) != 8 or fields[0] != FORMAT:
        return None
    actor, _, seq = fields[1].partition(".")
    numbers = (actor, seq, fields[2], fields[6])
    if not all(re.fullmatch(r"[0-9]{1,19}", number) for number in numbers):
        return None
    return SourceIdentity(
        actor=int(actor),
        seq=int(seq),
        hlc=int(fields[2]),
        version_id=fields[3],
        content=fields[4],
        shape=fields[5],
        rule_revision=int(fields[6]),
        place=fields[7],
    )


@dataclass(frozen=True, slots=True, kw_only=True)
class DestinationState:
    """The object under a key at the destination.

    Attributes:
        identity: Its source version; None if rs3gw did not write it.
        is_known: Whether this region's index has applied that version.
        is_intact: Whether its bytes are those that were sent, as far as the destination reports.
        is_kept: Whether it is gone here by a delete that the destination is not owed, and the
            key's state here must not take its place.
    """

    identity: SourceIdentity | None = None
    is_known: bool = True
    is_intact: bool = True
    is_kept: bool = False


class Step(StrEnum):
    """The action that brings a key at the destination up to date."""

    NOTHING = "nothing"
    COPY = "copy"
    DELETE = "delete"
    # The destination has another version than the wanted one, and that stays as it is.
    KEEP = "keep"
    # The destination has a newer write than this node: retry once that write has arrived here.
    WAIT = "wait"
    # Another writer created this object, so an operator must decide.
    ASK = "ask"


def next_step(wanted: SourceIdentity | None, found: DestinationState | None) -> Step:
    """Return the action for a key.

    Args:
        wanted: The version that readers see here; None if the key is deleted.
        found: The object at the destination; None if there is none.
    """
    if found is None:
        return Step.NOTHING if wanted is None else Step.COPY
    there = found.identity
    if there is None:
        return Step.ASK if wanted is None else Step.COPY
    if wanted and wanted.is_same_copy(there):
        return Step.NOTHING if found.is_intact else Step.COPY
    if not found.is_known and (wanted is None or there.order_key() > wanted.order_key()):
        return Step.WAIT
    if found.is_kept:
        return Step.KEEP
    return Step.DELETE if wanted is None else Step.COPY


@dataclass(frozen=True, slots=True)
class Piece:
    """A part of an upload; `number` counts from 1, and `md5` is "" until it is known."""

    number: int
    start: int
    size_bytes: int
    md5: str = ""


def plan_parts(
    size_bytes: int, parts: tuple[PartInfo, ...], known: Capabilities = _AS_AMAZON
) -> tuple[Piece, ...]:
    """Return the parts in which a body is uploaded; none if it is sent in one request.

    An object that was uploaded in `parts` keeps their boundaries, and so its ETag, if the
    destination accepts them. Otherwise it is split anew, into parts of one size.
    """
    if parts and accepts_parts(known, parts):
        has_room = parts[-1].number <= known.parts_max
        starts = accumulate((part.size_bytes for part in parts), initial=0)
        return tuple(
            Piece(part.number if has_room else number, start, part.size_bytes, part.etag)
            for number, (part, start) in enumerate(zip(parts, starts, strict=False), start=1)
        )
    request_bytes_max = known.part_bytes_max or size_bytes
    if size_bytes <= min(SINGLE_BYTES_MAX, request_bytes_max):
        return ()
    # The real limits lie somewhere beyond the sizes that were refused, so keep away from those.
    wanted_bytes = max(PIECE_BYTES, 2 * known.part_bytes_min)
    if known.part_bytes_max:
        below_refused = max(S3_PART_BYTES_MIN, (known.part_bytes_max + 1) // 2)
        wanted_bytes = min(wanted_bytes, below_refused)
    piece_bytes = max(wanted_bytes, known.part_bytes_min, -(-size_bytes // known.parts_max))
    return tuple(
        Piece(number, start, min(piece_bytes, size_bytes - start))
        for number, start in enumerate(range(0, size_bytes, piece_bytes), start=1)
    )


def accepts_parts(known: Capabilities, parts: Sequence[PartInfo]) -> bool:
    """Return whether a destination takes an upload with the boundaries of these parts."""
    sizes = [part.size_bytes for part in parts]
    return not sizes or (
        len(sizes) <= known.parts_max
        and all(size >= known.part_bytes_min for size in sizes[:-1])
        and (known.part_bytes_max is None or max(sizes) <= known.part_bytes_max)
        and (known.uneven_parts or _are_parts_equal_size(sizes))
    )


def _are_parts_equal_size(sizes: Sequence[int]) -> bool:
    """Return whether all sizes but the last are the same, and that one is no larger."""
    return set(sizes[:-1]) <= {sizes[0]} and sizes[-1] <= sizes[0]


@dataclass(frozen=True, slots=True, kw_only=True)
class ListedObject:
    """An object in a listing: `etag` without quotes, `modified_ms` by the endpoint's clock."""

    etag: str
    size_bytes: int
    modified_ms: int


def is_copy_proven_by_listing(
    listed: ListedObject, *, etag: str, size_bytes: int, written_ms: int
) -> bool:
    """Return whether a listing proves that an object is the untransformed copy of a version.

    An object older than the version may be an earlier copy with the same bytes but other headers.
    """
    is_later = listed.modified_ms // MS_PER_SECOND >= written_ms // MS_PER_SECOND
    return is_later and (listed.etag, listed.size_bytes) == (etag, size_bytes)


def is_out_of_date(wanted: SourceIdentity | None, found: DestinationState | None) -> bool:
    """Return whether a key at the destination is out of date, with the arguments of `next_step`.

    A copy that an earlier revision of the rule transformed differently counts as up to date.
    """
    if wanted is not None and found is not None and found.identity is not None:
        wanted = replace(wanted, shape=found.identity.shape)
    return next_step(wanted, found) in {Step.COPY, Step.DELETE}


def item_if_written_here(
    incarnation: str, key: str, identity: SourceIdentity | None
) -> Item | None:
    """Return the item that this region wrote at a remote key; None for another writer's."""
    if identity is None or identity.place != location_hash(incarnation, key):
        return None
    return Item(key, identity.version_id, identity.actor, identity.seq, "live")
