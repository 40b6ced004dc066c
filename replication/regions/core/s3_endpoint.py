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

from replication.core.digest import Item
from rs3gw.storage.core.objects import PartInfo

# Reserved: user metadata of this name is replaced on the way.
IDENTITY_NAME = "rs3gw-source"
# Metadata of a transformed copy: the size and ETag of the bytes that were sent.
CONTENT_NAME = "rs3gw-sent"
# If an object's metadata has no room for these, an extra object holds them.
ASIDE = re.compile(r"rs3gw-source/[0-9a-f]{64}")
FORMAT = "1"
# Larger bodies are sent as multipart uploads, which survive a restart.
SINGLE_BYTES_MAX = 64 * 2**20
PIECE_BYTES_MIN = 16 * 2**20
PIECES_MAX = 10_000
MS_PER_SECOND = 1000


@dataclass(frozen=True, slots=True, kw_only=True)
class Identity:
    """Which version a copy is of.

    Attributes:
        actor: Who wrote the version; with `seq` its dot.
        seq: Its number among that writer's.
        hlc: Time of the write.
        version_id: Of the version at its source; `null` without versions.
        content: Hash of the source's bytes.
        shape: Names what was changed on the way; "" for nothing.
        rule_revision: Revision of the rule that sent it; says nothing about what was sent.
        place: Where the copy was put, as `place_of` names it. Servers copy metadata along with an
            object, so an identity alone does not prove that this region wrote what carries it.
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

    def is_same_copy(self, other: "Identity | None") -> bool:
        """Return whether both are one version that was changed in the same way."""
        return other is not None and _copy_of(self) == _copy_of(other)


def _copy_of(identity: Identity) -> tuple[object, ...]:
    return (identity.actor, identity.seq, identity.content, identity.shape)


def place_of(incarnation: str, key: str) -> str:
    """Return a short hash of a key and its bucket's incarnation at the destination."""
    text = f"{incarnation}/{key}".encode(errors="surrogatepass")
    return hashlib.sha256(text).hexdigest()[:16]


def aside_key(key: str, etag: str) -> str:
    """Return the key of the extra object that holds a copy's identity."""
    text = f"{etag}/{key}".encode(errors="surrogatepass")
    return f"rs3gw-source/{hashlib.sha256(text).hexdigest()}"


def parse_identity(text: str) -> Identity | None:
    """Return what `Identity.to_text` wrote, None for any other text."""
    fields = text.split("/")
    if len(fields) != 8 or fields[0] != FORMAT:
        return None
    actor, _, seq = fields[1].partition(".")
    numbers = (actor, seq, fields[2], fields[6])
    if not all(number.isascii() and number.isdecimal() for number in numbers):
        return None
    if any(len(number) > 19 for number in numbers):
        return None
    return Identity(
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
class Found:
    """What a key shows at the destination.

    Attributes:
        identity: Which version it is a copy of; None when this product did not write it.
        is_known: Whether this region's index has taken that version into account.
        is_intact: Whether its bytes are those that were sent, as far as the destination tells.
    """

    identity: Identity | None = None
    is_known: bool = True
    is_intact: bool = True


class Step(StrEnum):
    """The action that brings a key at the destination up to date."""

    NOTHING = "nothing"
    COPY = "copy"
    DELETE = "delete"
    # The destination has a newer write than this node: retry once that write has arrived here.
    WAIT = "wait"
    # Somebody else wrote this object, so an operator must decide.
    ASK = "ask"


def next_step(wanted: Identity | None, found: Found | None) -> Step:
    """Return what is to be done about a key.

    Args:
        wanted: The version that readers see here; None when the key is deleted.
        found: What the destination shows; None for nothing.
    """
    if found is None:
        return Step.NOTHING if wanted is None else Step.COPY
    there = found.identity
    if there is None:
        return Step.ASK if wanted is None else Step.COPY
    if wanted is None:
        return Step.DELETE if found.is_known else Step.WAIT
    if wanted.is_same_copy(there):
        return Step.NOTHING if found.is_intact else Step.COPY
    is_overtaken = not found.is_known and there.order_key() > wanted.order_key()
    return Step.WAIT if is_overtaken else Step.COPY


@dataclass(frozen=True, slots=True)
class Piece:
    """A part of an upload; `number` counts from 1, and `md5` is "" until it is known."""

    number: int
    start: int
    size_bytes: int
    md5: str = ""


def pieces_of(
    size_bytes: int, parts: tuple[PartInfo, ...], *, may_be_uneven: bool = True
) -> tuple[Piece, ...]:
    """Return the parts in which a body is uploaded; none when it goes in one request.

    An object that was uploaded in parts keeps their boundaries and numbers, and so its entity tag.

    Args:
        size_bytes: Of the whole body.
        parts: Those that it was uploaded in.
        may_be_uneven: Whether the destination takes parts of different sizes.
    """
    start, pieces = 0, []
    if parts and (may_be_uneven or _are_even([part.size_bytes for part in parts])):
        for part in parts:
            pieces.append(Piece(part.number, start, part.size_bytes, part.etag))
            start += part.size_bytes
        return tuple(pieces)
    if size_bytes <= SINGLE_BYTES_MAX:
        return ()
    piece_bytes = max(PIECE_BYTES_MIN, -(-size_bytes // PIECES_MAX))
    starts = range(0, size_bytes, piece_bytes)
    return tuple(
        Piece(number, start, min(piece_bytes, size_bytes - start))
        for number, start in enumerate(starts, start=1)
    )


def _are_even(sizes: Sequence[int]) -> bool:
    """Return whether all sizes but the last are the same, and that one is no larger."""
    return set(sizes[:-1]) <= {sizes[0]} and sizes[-1] <= sizes[0]


@dataclass(frozen=True, slots=True, kw_only=True)
class Listed:
    """An object in a listing: `etag` without quotes, `modified_ms` by the endpoint's clock."""

    etag: str
    size_bytes: int
    modified_ms: int


def shows_copy(listed: Listed, *, etag: str, size_bytes: int, written_ms: int) -> bool:
    """Return whether a listing proves that an object is the untransformed copy of a version.

    An object older than the version may be an earlier copy with the same bytes but other headers.
    """
    is_later = listed.modified_ms // MS_PER_SECOND >= written_ms // MS_PER_SECOND
    return is_later and (listed.etag, listed.size_bytes) == (etag, size_bytes)


def is_lacking(wanted: Identity | None, found: Found | None) -> bool:
    """Return whether a key at the destination is out of date.

    A copy that an earlier revision of the rule transformed differently counts as up to date.

    Args:
        wanted: The version that readers see here; None when the key is deleted.
        found: What the key shows there; None for nothing.
    """
    if wanted is not None and found is not None and found.identity is not None:
        wanted = replace(wanted, shape=found.identity.shape)
    return next_step(wanted, found) in {Step.COPY, Step.DELETE}


def own_item(incarnation: str, key: str, identity: Identity | None) -> Item | None:
    """Return the item that this region wrote at a key there, None if somebody else wrote it."""
    if identity is None or identity.place != place_of(incarnation, key):
        return None
    return Item(key, identity.version_id, identity.actor, identity.seq, "live")
