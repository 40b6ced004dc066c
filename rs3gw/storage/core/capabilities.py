"""Which features an S3 endpoint supports; the defaults are those of Amazon S3."""

from collections.abc import Mapping
from dataclasses import asdict, dataclass
from typing import Any

METADATA_BYTES = 2048
PARTS_MAX = 10_000


@dataclass(frozen=True, slots=True, kw_only=True)
class Capabilities:
    """The features of an endpoint, as far as this node has tried them.

    Attributes:
        tags: Tags of objects.
        sha256: The header `x-amz-checksum-sha256`, which it compares with what it receives.
        versioning: Requests about versions of objects.
        uneven_parts: Parts of different sizes in one upload.
        parts_max: The highest number that a part may have.
        part_bytes_min: All smaller parts but an upload's last count as refused; 0 if none was.
        part_bytes_max: All larger requests count as refused; None if none was.
        metadata_bytes: How many bytes of metadata an object may have, at least.
        keeps_metadata_case: Whether metadata names come back in lower case, as they were written.
        location: The location that CreateBucket needs there; "" for nothing, None for the region
            that goes into signatures.
        opaque_tag_buckets: Buckets whose entity tags are not MD5 hashes, for example because a key
            service encrypts them.
        undeletable_buckets: Buckets that have refused to delete a test object.
    """

    tags: bool = True
    sha256: bool = True
    versioning: bool = True
    uneven_parts: bool = True
    parts_max: int = PARTS_MAX
    part_bytes_min: int = 0
    part_bytes_max: int | None = None
    metadata_bytes: int = METADATA_BYTES
    keeps_metadata_case: bool = True
    location: str | None = None
    opaque_tag_buckets: tuple[str, ...] = ()
    undeletable_buckets: tuple[str, ...] = ()

    def to_json(self) -> dict[str, Any]:
        return asdict(self)

    @classmethod
    def from_json(cls, value: Mapping[str, Any]) -> Capabilities:
        """Read what `to_json` wrote, and ignore fields of other releases."""
        known = {name: value[name] for name in cls.__dataclass_fields__ if name in value}
        for name in ("opaque_tag_buckets", "undeletable_buckets"):
            known[name] = tuple(known.get(name, ()))
        return cls(**known)

    def limits(self) -> list[str]:
        """Return in plain sentences what is done differently for this endpoint."""
        applies = {
            "Objects are copied without their tags: the endpoint refuses them.": not self.tags,
            "No SHA-256 is sent: the endpoint refuses it. MD5 is compared.": not self.sha256,
            "Only the newest state of each object is kept: the endpoint has no versions.": (
                not self.versioning
            ),
            "Uploads are cut into parts of one size, so objects that were uploaded with other "
            "part sizes get a different entity tag.": not self.uneven_parts,
            f"An upload has at most {self.parts_max:,} parts. Objects with more are split anew, "
            "and get a different entity tag.": self.parts_max < PARTS_MAX,
            "The endpoint has refused parts as too small or too large. Objects with such parts are "
            "split anew, and get a different entity tag.": bool(
                self.part_bytes_min or self.part_bytes_max
            ),
            f"An object has at most {METADATA_BYTES:,} bytes of metadata. Where no room is left, "
            "the note about its source is stored in a separate object below rs3gw-source/.": (
                self.metadata_bytes <= METADATA_BYTES
            ),
            "The endpoint capitalises metadata names, so they are compared case-insensitively.": (
                not self.keeps_metadata_case
            ),
            f"New buckets are created in {self.location}.": bool(self.location),
            f"Entity tags are not content hashes in {', '.join(self.opaque_tag_buckets)}: "
            "checksums or sizes are compared there.": bool(self.opaque_tag_buckets),
            f"A test object could not be deleted in {', '.join(self.undeletable_buckets)}, so no "
            "more are stored there.": bool(self.undeletable_buckets),
        }
        return [sentence for sentence in applies if applies[sentence]]
