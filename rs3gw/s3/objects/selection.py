"""Objects and folders that a person has selected, to move, delete or download them."""

import io
import zipfile
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, field
from datetime import datetime
from itertools import chain, islice
from typing import Any

from django.http import StreamingHttpResponse

from replication.log.visibility import latest_changes
from rs3gw.bodies import body_reads
from rs3gw.common.errors import SealError
from rs3gw.s3 import imported_objects
from rs3gw.s3.core.errors import S3Error
from rs3gw.s3.encryption import CUSTOMER_KIND, require_usable_key
from rs3gw.s3.member_access import Actor, current_actor
from rs3gw.s3.objects.admin_actions import content_disposition
from rs3gw.storage import listing, past_versions, selectors, usage
from rs3gw.storage.core.objects import Entry
from rs3gw.storage.models import Bucket

# The directory of a ZIP file stays in memory until its end.
ZIP_FILES_MAX = 100_000
# A page counts no further, and says "at least".
SHOWN_COUNT_MAX = 100_000


@dataclass(frozen=True, slots=True)
class Selection:
    """All objects whose keys start with `prefix`, or only those with these `names` behind it.

    A name that ends with a slash is a folder. With `as_of`, the objects are those of that time.
    It has only what `actor` may list, and is refused while an import has not copied everything.
    """

    bucket: Bucket
    prefix: str = ""
    names: Sequence[str] = ()
    as_of: datetime | None = None
    actor: Actor = field(default_factory=current_actor)

    def require_listing(self, *, all_versions: bool = False) -> None:
        for key, _ in self._paths():
            self._filter(key, all_versions=all_versions)

    def _filter(self, prefix: str, *, all_versions: bool = False) -> listing.Visible | None:
        has_versions = all_versions or self.as_of is not None
        is_visible = self.actor.listing_filter(self.bucket, prefix, has_versions=has_versions)
        imported_objects.require_arrived(self.bucket)
        return is_visible

    def entries(self, after: str = "") -> Iterator[Entry]:
        """Yield the objects in key order."""
        for key, is_folder in self._paths():
            is_truncated, is_visible = is_folder, self._filter(key)
            while is_truncated:
                page = listing.list_keys(
                    bucket=self.bucket,
                    prefix=key,
                    start_after=after,
                    as_of=self.as_of,
                    is_visible=is_visible,
                )
                yield from page.entries
                after = page.entries[-1].key if page.entries else after
                is_truncated = page.is_truncated
            if not is_folder and key > after and (entry := self._find(key)):
                yield from filter(is_visible, [entry])

    def _find(self, key: str) -> Entry | None:
        if self.as_of:
            return past_versions.entry_at(self.bucket, key, self.as_of)
        return selectors.find_entry(self.bucket, key)

    def versions(self, after: str = "") -> Iterator[Entry]:
        """Yield all versions and delete markers in key order, the newest of a key first."""
        for key, is_folder in self._paths():
            is_visible = self._filter(key, all_versions=True)
            for entry in listing.all_versions(self.bucket, key, after=after):
                if not is_folder and entry.key != key:
                    break
                after = entry.key
                if is_visible is None or is_visible(entry):
                    yield entry

    def count(self, *, all_versions: bool = False, limit: int | None = None) -> tuple[int, int]:
        """Return how many objects there are now, or how many versions, and their bytes."""
        self.require_listing(all_versions=all_versions)
        which = {} if all_versions else {"is_latest": True, "state": "live"}
        count = size_bytes = 0
        for key, is_folder in self._paths():
            only = which if is_folder else {**which, "key": key}
            found, size = usage.count_under_prefix(
                self.bucket, key, limit and limit - count, **only
            )
            count, size_bytes = count + found, size_bytes + size
            if count == limit:
                break
        return count, size_bytes

    def count_for_page(self, *, all_versions: bool = False) -> dict[str, int]:
        """Return `count` and `size_bytes` quickly; unless `is_complete`, there may be more."""
        count, size_bytes = self.count(all_versions=all_versions, limit=SHOWN_COUNT_MAX)
        return {"count": count, "size_bytes": size_bytes, "is_complete": count != SHOWN_COUNT_MAX}

    def folders(self) -> tuple[str, ...]:
        return tuple(key for key, is_folder in self._paths() if is_folder)

    def _paths(self) -> list[tuple[str, bool]]:
        named = [(self.prefix + name, name.endswith("/")) for name in sorted(set(self.names))]
        return named or [(self.prefix, True)]


def zip_response(selection: Selection) -> StreamingHttpResponse:
    """Return the objects as a ZIP file that is written while it is sent."""
    latest_changes.fetch_prefix(selection.bucket.name, selection.prefix)
    if selection.as_of:
        count = sum(1 for _ in islice(selection.entries(), ZIP_FILES_MAX + 1))
    else:
        count, _ = selection.count(limit=ZIP_FILES_MAX + 1)
    if not 0 < count <= ZIP_FILES_MAX:
        message = f"Select 1 to {ZIP_FILES_MAX:,} objects, or use an S3 client."
        raise S3Error("InvalidRequest", message)
    name = selection.prefix + (selection.names[0] if len(selection.names) == 1 else "")
    headers = {
        "Content-Disposition": content_disposition(
            f"{name.strip('/') or selection.bucket.name}.zip"
        )
    }
    return StreamingHttpResponse(
        filter(None, _zip_chunks(selection)), "application/zip", headers=headers
    )


class _Pipe(io.RawIOBase):
    def __init__(self) -> None:
        self.pieces: list[bytes] = []

    def write(self, data: Any) -> int:
        self.pieces.append(bytes(data))
        return len(data)

    def take(self) -> bytes:
        pieces, self.pieces = self.pieces, []
        return b"".join(pieces)


def _zip_chunks(selection: Selection) -> Iterator[bytes]:
    pipe = _Pipe()
    left_out: dict[str, list[str]] = {}
    with zipfile.ZipFile(pipe, "w") as archive:
        for entry in selection.entries():
            name = entry.key[selection.prefix.rfind("/") + 1 :]
            if why := _why_left_out(selection, entry):
                left_out.setdefault(why, []).append(name)
            elif name or entry.size_bytes:
                is_folder = name.endswith("/") and not entry.size_bytes
                path = _safe_path(name[:-1]) + "/" if is_folder else _safe_path(name)
                moment = max(entry.last_modified.timetuple()[:6], (1980, 1, 1, 0, 0, 0))
                info = zipfile.ZipInfo(path, moment)
                info.file_size = entry.size_bytes
                info.external_attr = (0o40755 if is_folder else 0o100644) << 16
                selection.actor.log(
                    selection.bucket, "GetObject", entry, sent_bytes=entry.size_bytes
                )
                with archive.open(info, "w") as file:
                    for chunk in chain(body_reads.open_body(entry), [b""]):
                        file.write(chunk)
                        yield pipe.take()
        if left_out:
            lists = ("\n".join([why, *names]) for why, names in left_out.items())
            archive.writestr("NOT-INCLUDED.txt", "\n\n".join(lists))
    yield pipe.take()


def _why_left_out(selection: Selection, entry: Entry) -> str:
    version_id = entry.version_id if selection.as_of else None
    if not selection.actor.may(selection.bucket, "GetObject", entry, version_id):
        selection.actor.log(selection.bucket, "GetObject", entry.key, version_id, is_refused=True)
        return "A policy does not let you read these objects:"
    if entry.headers.encryption.get("alg") == CUSTOMER_KIND:
        return "These objects are encrypted with a key that only their client has:"
    try:
        require_usable_key(entry.headers.encryption)
    except SealError:
        return "The encryption keys of these objects cannot be used now:"
    return ""


def _safe_path(name: str) -> str:
    """Return a path that stays inside the folder where the archive is unpacked."""
    parts = name.replace("\\", "%5C").split("/")
    if parts[0][1:2] == ":":
        parts[0] = parts[0].replace(":", "%3A")
    return "/".join(p if p.strip(". ") else p.replace(".", "%2E") or "%2F" for p in parts)
