"""Reads from a backup which buckets were still being imported when the backup began.

An import copies a bucket from another S3 store or from MinIO's drives. A backup that begins during
an import lacks the objects that were not copied yet, and the operator must be told so.

The backup's manifest, its table of contents, lists those buckets in the entry `IMPORTING`, which
`buckets_in` reads. A backup from a release before 0.6.0 lacks that entry. For such a backup,
`buckets_by_rows` derives the buckets from the backed-up database tables `JOBS` and `BUCKETS`, and
`ImportFinder` collects their rows while a backup file is read. A `Row` maps column names to values.
"""

from collections.abc import Iterable, Iterator, Mapping, Sequence
from datetime import datetime
from typing import Any

from replication.core import import_gaps
from rs3gw.backup.core.backup_format import Consumer
from rs3gw.backup.core.region_format import BUCKETS, IMPORTING, Row

# The name under which a backup stores the table of copy jobs, which includes the imports.
JOBS = "replication.copyjob"
# The states of a bucket that clients can use, as opposed to a deleted bucket. A bucket has a
# "delete_conflict" if it was deleted elsewhere while it was in use here.
_SERVED_STATES = ("live", "delete_conflict")


def buckets_in(manifest: Mapping[str, Any]) -> list[str]:
    """Return the buckets that a manifest names as still being imported."""
    return list(manifest.get(IMPORTING, ()))


def buckets_by_rows(jobs: Iterable[Row], buckets: Iterable[Row]) -> list[str]:
    """Return the buckets with an unfinished import, given a backup's job rows and bucket rows.

    Buckets that were deleted before the backup are left out.
    """
    imports = (_progress_of(row) for row in jobs if row["kind"] == "import")
    incomplete_buckets = import_gaps.buckets_lacking_objects(imports)
    if not incomplete_buckets:
        # Return early, because iterating over `buckets` may read rows from the backup.
        return []
    served_buckets = {row["name"] for row in buckets if row["state"] in _SERVED_STATES}
    return sorted(incomplete_buckets & served_buckets)


def _progress_of(job: Row) -> import_gaps.ImportProgress:
    """Convert the backed-up row of an import job into the job's progress."""
    return import_gaps.ImportProgress(
        bucket=job["bucket"],
        state=job["state"],
        phase=job.get("phase", ""),
        # The number of objects that the import could not copy.
        left=job["left"],
        is_from_drives=bool(job.get("options", {}).get("is_from_drives")),
        started_at=datetime.fromisoformat(job["started_at"]).timestamp(),
    )


class ImportFinder(Consumer):
    """Wraps the consumer of a node's backup file, and finds the backup's unfinished imports.

    A `Consumer` receives the contents of a backup through its `on_...` methods, beginning with the
    manifest. The finder passes everything on unchanged. If the manifest lacks `IMPORTING`, the
    finder also keeps the rows of jobs and buckets. Call `buckets` after the backup has been read.
    """

    def __init__(self, consumer: Consumer) -> None:
        self._consumer = consumer
        self._rows: dict[str, list[Row]] = {JOBS: [], BUCKETS: []}

    def on_manifest(self, manifest: Mapping[str, Any]) -> None:
        self.manifest = manifest
        self._consumer.on_manifest(manifest)

    def on_rows(self, table: str, columns: Sequence[str], rows: Sequence[Sequence[Any]]) -> None:
        self._consumer.on_rows(table, columns, rows)
        if table in self._rows and IMPORTING not in self.manifest:
            self._rows[table] += (dict(zip(columns, row, strict=False)) for row in rows)

    def on_body(self, sha256: str, chunks: Iterator[bytes]) -> None:
        self._consumer.on_body(sha256, chunks)

    def buckets(self) -> list[str]:
        """Return the buckets with an unfinished import, according to the rows read so far.

        If the manifest has `IMPORTING`, no rows were kept and the list is empty; use `buckets_in`.
        """
        return buckets_by_rows(self._rows[JOBS], self._rows[BUCKETS])
