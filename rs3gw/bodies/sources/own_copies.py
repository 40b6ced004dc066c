"""Reads this node's copy of a body, and reports one that is damaged."""

from collections.abc import Generator, Iterator

from rs3gw.bodies import body_queue
from rs3gw.bodies.core.body_spans import Span
from rs3gw.storage import rows
from rs3gw.storage.disks import blobs, file_sums, s3_bodies
from rs3gw.storage.disks.body_folders import BodyFile, Wait
from rs3gw.storage.disks.disk_threads import DiskTimeout
from rs3gw.storage.errors import (
    DiskUnavailable,
)


def open_file(
    sha256: str, size_bytes: int, start: int, wait: Wait, verify_bytes: int = 0
) -> BodyFile | None:
    """Return the open file of a body; report a damaged one instead."""
    file, problem = blobs.open_checked(
        sha256, size_bytes, start, verify_bytes=verify_bytes, wait=wait
    )
    if problem:
        body_queue.report_damage(sha256, size_bytes, problem)
    return file


def read_inline(sha256: str, size_bytes: int) -> bytes | None:
    """Return a small body that is stored here; report a damaged one instead."""
    data = rows.read_inline_unchecked(sha256)
    if data is None or rows.matches_hash(sha256, data):
        return data
    body_queue.report_damage(
        sha256, size_bytes, "the bytes in its database row do not match its hash"
    )
    return None


def read_file(span: Span, wait: Wait) -> Generator[bytes, None, bool]:
    """Yield a span from this node's file, as far as there is one; return whether it is damaged.

    Raises:
        DiskUnavailable: Its disk is slow, hangs or is missing.
    """
    sha256, size_bytes, start, length = span
    file, problem = blobs.open_checked(sha256, size_bytes, start, wait=wait)
    if file is not None:
        try:
            yield from file_sums.read_range(file, sha256, start, length)
        except DiskTimeout as error:
            raise DiskUnavailable from error
        except OSError as error:
            file.folder.report_read_error(sha256, error)
            problem = f"its file cannot be read: {error.strerror}"
    if problem:
        body_queue.report_damage(sha256, size_bytes, problem)
    return bool(problem)


def read_at_endpoint(span: Span) -> Iterator[bytes]:
    """Return a span from this node's S3 endpoint; raises `BodyStoreDown`."""
    chunks, problem = s3_bodies.open_range(*span)
    if problem:
        body_queue.report_damage(*span.body, problem)
    return chunks
