"""Decides what an import from another S3 server does with each key.

An import never replaces what was written or deleted here since it began. Imported objects follow
their source until the import ends. All responses of the source are validated.
"""

import contextlib
import re
from collections.abc import Mapping, Sequence
from dataclasses import asdict, dataclass, field
from email.header import decode_header, make_header
from enum import StrEnum
from typing import Any, NamedTuple

from rs3gw.storage.core.objects import MODIFIED_MS, UNVERIFIED, ObjectHeaders

LISTED_MAX = 1000
KEY_BYTES_MAX = 1024
SIZE_BYTES_MAX = 50 * 2**40
METADATA_BYTES_MAX = 8192
TAGS_MAX = 50
PART_BYTES_MIN = 5 * 2**20
PARTS_MAX = 10_000
# Larger objects are fetched in parts, so that they continue after an interruption.
WHOLE_BYTES_MAX = 64 * 2**20
# The cause that a job reports for keys whose bytes on MinIO's drives contradict MinIO's records.
MISMATCH = "do not match their entity tags there"
VERSION_ID = re.compile(r"[A-Za-z0-9._-]{1,64}")
_TAG = re.compile(r"[0-9a-f]{32}(?:-([1-9]\d{0,4}))?")
_HEADER_NAME = re.compile(r"[A-Za-z0-9!#$%&'*+.^_`|~-]{1,256}")
_CONTROL = re.compile(r"[\x00-\x1f\x7f]+")


class Phase(StrEnum):
    COUNT = "count"
    COPY = "copy"
    READY = "ready"
    LAST = "last"
    PROTECT = "protect"


class Deletes(StrEnum):
    """What an exact import does with copies that its source has deleted; `GUARDED` asks."""

    GUARDED = "guarded"
    APPLY = "apply"
    KEEP = "keep"


class Step(StrEnum):
    """The action for a key, or the reason to skip it."""

    FETCH = "fetch"
    SAME = "same"
    WRITTEN_HERE = "written here"
    DELETED_HERE = "deleted here"


class BadListing(Exception):
    """The source's listing is invalid."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Options:
    """How a bucket is imported.

    Attributes:
        has_versions: Whether all versions come, not only the newest of each key.
        is_exact: Whether they keep their ids, dates and locks, and deletes at the source follow.
        reads_through: Whether a key that has not arrived is fetched when a client asks for it.
        bytes_per_second: Most bytes a second that the job fetches; 0 is no limit.
        is_finishing: Whether the last differences are copied and the import ends.
        deletes: One of `Deletes`.
        is_from_drives: Whether the source is a bucket on the drives of a stopped MinIO.
        scanned_ms: When these drives were listed.
        verifies_all: Whether every copy from these drives was compared with what MinIO recorded.
            The imports of 0.5.0 lack this option.
        is_checked: Whether the copies from these drives need no check, or have had one. Only one
            node runs the check, and the other nodes of the region learn of its end from this.
    """

    source: str
    has_versions: bool = False
    is_exact: bool = False
    reads_through: bool = True
    bytes_per_second: int = 0
    is_finishing: bool = False
    deletes: str = Deletes.GUARDED.value
    is_from_drives: bool = False
    scanned_ms: int = 0
    verifies_all: bool = False
    is_checked: bool = False

    def to_json(self) -> dict[str, object]:
        return asdict(self)

    @classmethod
    def from_json(cls, value: Mapping[str, Any]) -> Options:
        """Parse the output of `to_json`, ignoring unknown names."""
        return cls(**{name: value[name] for name in cls.__dataclass_fields__ if name in value})


@dataclass(frozen=True, slots=True, kw_only=True)
class ListedVersion:
    """A version as its source lists it.

    Attributes:
        version_id: "" if only the newest versions are listed.
        is_delete: It says that the key is deleted.
    """

    key: str
    tag: str = ""
    size_bytes: int = 0
    version_id: str = ""
    is_delete: bool = False
    modified_ms: int = field(default=0, compare=False)

    @property
    def mark(self) -> dict[str, str]:
        """The mark stored with the copy to recognise it; never empty."""
        kind = "delete" if self.is_delete else f"{self.size_bytes} bytes"
        found = {"etag": self.tag or kind, "version": self.version_id}
        return {name: text for name, text in found.items() if text}


@dataclass(slots=True)
class FolderCursor:
    """How far a listing of some of a server's keys has come.

    Attributes:
        after: The client's marker, after which the listing begins.
        markers: The arguments with which the server continues; empty before the first page.
        last_name: The last key or common prefix so far.
        held_back: The versions of the last key, of which the next page may have more.
    """

    prefix: str
    delimiter: str
    after: str
    has_versions: bool
    markers: dict[str, str] = field(default_factory=dict)
    last_name: str = ""
    held_back: list[ListedVersion] = field(default_factory=list)
    is_at_end: bool = False


@dataclass(frozen=True, slots=True, kw_only=True)
class LocalKeyState:
    """The state of a key in this region.

    Attributes:
        is_deleted: The newest version is a delete.
        mark: Which version at the source it is a copy of; empty for what was written here.
    """

    tag: str = ""
    is_deleted: bool = False
    mark: Mapping[str, str] = field(default_factory=dict)


def next_step(listed: ListedVersion, held: LocalKeyState | None) -> Step:
    """Return the action for the newest version of a key at its source."""
    if held is None:
        return Step.FETCH
    if held.mark:
        return Step.SAME if held.mark == listed.mark else Step.FETCH
    if held.is_deleted:
        return Step.DELETED_HERE
    return Step.SAME if held.tag == listed.tag else Step.WRITTEN_HERE


def missing_versions(
    listed: Sequence[ListedVersion], held: LocalKeyState | None, marks: Sequence[Mapping[str, str]]
) -> tuple[Step, Sequence[ListedVersion]]:
    """Return which versions of one key are to be fetched; `listed` has the oldest first.

    `marks` are those of all versions here that an import brought.
    """
    known = [place for place, one in enumerate(listed, start=1) if one.mark in marks]
    rest = listed[max(known, default=0) :]
    if not rest:
        return Step.SAME, ()
    if held is not None and not held.mark:
        return (Step.DELETED_HERE if held.is_deleted else Step.WRITTEN_HERE), ()
    return Step.FETCH, rest


def check_page(page: Sequence[ListedVersion], after: str) -> None:
    """Raise `BadListing` if a page does not continue after the key `after`, or is invalid."""
    if len(page) > 2 * LISTED_MAX:
        raise BadListing(f"it listed {len(page)} objects, but only {LISTED_MAX} were requested")
    last = after
    for one in page:
        if one.key < last or (one.key == after and after):
            raise BadListing("its listing is not sorted by key")
        if not 0 <= one.size_bytes <= SIZE_BYTES_MAX:
            raise BadListing(f"an object cannot have {one.size_bytes} bytes")
        last = one.key


def key_problem(key: str) -> str:
    """Return why a key cannot be stored here, "" when it can."""
    try:
        size_bytes = len(key.encode())
    except UnicodeEncodeError:
        return "its key is not text"
    if "\x00" in key or not 0 < size_bytes <= KEY_BYTES_MAX:
        return "its key is not allowed here"
    return ""


def normalize_etag(text: object) -> str:
    """Return a normalised S3 entity tag; "" if it has another format."""
    tag = str(text or "").strip('"').lower()
    return tag if _TAG.fullmatch(tag) else ""


def source_mark(imported: Mapping[str, str]) -> dict[str, str]:
    """Return the `ListedVersion.mark` that a copy was stored with, given its `headers.imported`."""
    return {name: text for name, text in imported.items() if name not in (MODIFIED_MS, UNVERIFIED)}


def part_count_of(tag: str) -> int:
    """Return an object's part count according to its entity tag; 0 if it is not multipart."""
    match = _TAG.fullmatch(tag)
    return int(match[1] or 0) if match else 0


def fetch_part_bytes(size_bytes: int, tag: str, first_bytes: int, size_bytes_max: int) -> int:
    """Return the size of the parts in which an object is fetched; 0 for a single request.

    Parts of their first size give the copy the entity tag of its source.

    Args:
        size_bytes: Of the whole.
        tag: Its entity tag.
        first_bytes: Size of its first part there; 0 when the source does not tell.
        size_bytes_max: Largest part that can be stored here.
    """
    count = part_count_of(tag)
    is_even = first_bytes > 0 and -(-size_bytes // first_bytes) == count
    if is_even and first_bytes <= size_bytes_max and (count == 1 or first_bytes >= PART_BYTES_MIN):
        return first_bytes
    if size_bytes <= min(WHOLE_BYTES_MAX, size_bytes_max):
        return 0
    return max(min(WHOLE_BYTES_MAX, size_bytes_max), -(-size_bytes // PARTS_MAX))


def decode_header_value(value: object) -> str:
    """Decode the value of a header from its wire encoding."""
    text = str(value or "")
    with contextlib.suppress(UnicodeError):
        text = text.encode("latin-1").decode()
    if text.startswith("=?"):
        with contextlib.suppress(LookupError, ValueError):
            text = str(make_header(decode_header(text)))
    return _CONTROL.sub(" ", text).strip()


def clean_metadata(found: Mapping[str, object], own_name: str) -> dict[str, str] | None:
    """Return the metadata of an object without that of rs3gw; None if it is too much to store."""
    made = {
        name.lower(): decode_header_value(text)
        for name, text in found.items()
        if _HEADER_NAME.fullmatch(name) and name.lower() != own_name
    }
    size_bytes = sum(len(name.encode()) + len(text.encode()) for name, text in made.items())
    return made if size_bytes <= METADATA_BYTES_MAX else None


@dataclass(frozen=True, slots=True, kw_only=True)
class SourceObject:
    """An object at its source.

    Attributes:
        has_md5: Whether its entity tag can be the MD5 of its bytes: not if the key of a key service
            encrypts them.
        lock: Its retention and legal hold, as in `ObjectHeaders`.
        part_sizes: Of a multipart object, if its source tells them.
    """

    listed: ListedVersion
    headers: ObjectHeaders
    has_md5: bool = True
    is_encrypted: bool = False
    # None without SSE-KMS.
    key_name: str | None = None
    lock: Mapping[str, str] = field(default_factory=dict)
    part_sizes: Sequence[int] = ()

    def can_compare_etag(self, part_count: int) -> bool:
        """Return whether the object's entity tag could be computed from `part_count` MD5s."""
        tag = self.listed.tag
        return self.has_md5 and bool(tag) and (part_count_of(tag) or 1) == part_count


class PartDigest(NamedTuple):
    """The size and MD5 of one part of an object, or of the whole of an object without parts."""

    size_bytes: int
    md5: str
