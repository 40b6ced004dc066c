"""Reads every version of every object as a client's request would, and lists those that fail."""

import hashlib
import logging
import secrets
from collections.abc import Iterator
from contextlib import suppress
from dataclasses import replace

from django.db.models import Count, Max, QuerySet, Sum

from replication.log.errors import ControlError
from rs3gw.backup_status import object_check_state
from rs3gw.backup_status.object_check_state import Check, CheckState, UnreadableObject
from rs3gw.bodies import body_reads
from rs3gw.common import clock, file_locks, node_confirmation, stopping
from rs3gw.common.background_tasks.error_summary import summarize
from rs3gw.common.crypto import named_keys
from rs3gw.common.errors import Rs3gwError
from rs3gw.storage import rows
from rs3gw.storage.core.objects import Entry
from rs3gw.storage.errors import BodyLost
from rs3gw.storage.models import Bucket, ObjectVersion
from rs3gw.storage.selectors import SERVED_STATES

logger = logging.getLogger(__name__)
TURN_SECONDS = 20.0
SAVE_SECONDS = 1.0
PAGE_ROWS = 500
# Those of a scrub, which also reads all objects and names the damaged ones.
PERMISSION, VIEW_PERMISSION = "replication.change_healingjob", "replication.view_healingjob"
NO_REHEARSAL = (
    "This node is no rehearsal. Make one on a spare machine or in an empty folder: "
    "`rs3gw setup --restore DESTINATION --key-file FILE --rehearsal`."
)


def start() -> None:
    """Begin at the first object, unless a check is running."""
    _require_rehearsal()
    totals = _versions().aggregate(
        total_objects=Count("pk"),
        total_bytes=Sum("size_bytes", default=0),
        last_row=Max("pk", default=0),
    )
    with object_check_state.locked() as stored:
        if stored.state is not CheckState.RUNNING:
            run = secrets.token_hex(8)
            object_check_state.save(Check(run=run, state=CheckState.RUNNING, **totals))


def stop() -> None:
    _require_rehearsal()
    with object_check_state.locked() as stored:
        if stored.state is CheckState.RUNNING:
            object_check_state.save(replace(stored, state=CheckState.STOPPED))


def take_turn(seconds: float = TURN_SECONDS) -> None:
    """Go on with a running check, unless another process does. A turn ends between objects."""
    if object_check_state.load().state is not CheckState.RUNNING:
        return
    with (object_check_state.folder() / "turn.lock").open("ab") as lock:
        if file_locks.try_flock(lock):
            with suppress(_Halted):
                _Turn().run(clock.monotonic() + seconds)


def _require_rehearsal() -> None:
    if not node_confirmation.is_rehearsal():
        raise ControlError(NO_REHEARSAL)


def _versions() -> QuerySet[ObjectVersion]:
    return ObjectVersion.objects.filter(state="live", bucket__state__in=SERVED_STATES)


class _Halted(Exception):
    """The check was stopped or replaced, or this process ends."""


class _Turn:
    def __init__(self) -> None:
        self._check = replace(object_check_state.load(), partial_bytes=0)
        self._unsaved: list[UnreadableObject] = []
        self._saved_at = clock.monotonic()

    def run(self, ends_at: float) -> None:
        check = self._check
        for row_id, size_bytes in self._remaining():
            if reason := self._problem_of(row_id):
                self._note(row_id, reason)
            check.after_row, check.partial_bytes = row_id, 0
            check.done_objects += 1
            check.done_bytes += size_bytes
            self._save_if_due()
            if clock.monotonic() >= ends_at:
                break
        else:
            check.state = CheckState.DONE
        self._save()

    def _remaining(self) -> Iterator[tuple[int, int]]:
        # A join with the buckets would make the database sort all remaining rows for each page.
        live = ObjectVersion.objects.filter(state="live", pk__lte=self._check.last_row)
        after = self._check.after_row
        while page := list(
            live.filter(pk__gt=after)
            .order_by("pk")
            .values_list("pk", "size_bytes", "bucket_id")[:PAGE_ROWS]
        ):
            buckets = Bucket.objects.filter(pk__in={row[2] for row in page})
            served = set(buckets.filter(state__in=SERVED_STATES).values_list("pk", flat=True))
            yield from ((pk, size) for pk, size, bucket_id in page if bucket_id in served)
            after = page[-1][0]

    def _problem_of(self, row_id: int) -> str:
        try:
            # There is none if a client has deleted it meanwhile.
            is_intact = all(map(self._is_intact, rows.read_entries([row_id])))
        except _Halted:
            raise
        except BodyLost:
            return "The backup does not have its bytes."
        except Rs3gwError as error:
            return error.message
        except Exception as error:
            logger.exception("an object cannot be read")
            return summarize(error)
        return "" if is_intact else "Its bytes are not those that were written."

    def _is_intact(self, entry: Entry) -> bool:
        encryption = entry.headers.encryption
        if encryption and named_keys.stored_data_key(encryption):
            # Decryption checks each frame.
            return sum(map(len, self._counted(body_reads.open_body(entry)))) == entry.size_bytes
        for sha256, size_bytes in entry.bodies():
            digest = hashlib.sha256()
            for chunk in self._counted(
                body_reads.read_body_range(sha256, size_bytes, 0, size_bytes)
            ):
                digest.update(chunk)
            if digest.hexdigest() != sha256:
                return False
        self._check.undecrypted_objects += bool(encryption)
        return True

    def _counted(self, chunks: Iterator[bytes]) -> Iterator[bytes]:
        for chunk in chunks:
            self._check.partial_bytes += len(chunk)
            self._save_if_due()
            yield chunk

    def _note(self, row_id: int, reason: str) -> None:
        names = _versions().filter(pk=row_id).values_list("bucket__name", "key", "version_id")
        self._unsaved += [
            UnreadableObject(bucket=bucket, key=key, version_id=version_id, reason=reason)
            for bucket, key, version_id in names
        ]

    def _save_if_due(self) -> None:
        if clock.monotonic() - self._saved_at >= SAVE_SECONDS:
            self._save()

    def _save(self) -> None:
        now = clock.monotonic()
        self._check.worked_seconds += now - self._saved_at
        with object_check_state.locked() as stored:
            is_wanted = (stored.run, stored.state) == (self._check.run, CheckState.RUNNING)
            if not is_wanted or stopping.is_stopping():
                raise _Halted
            object_check_state.save(self._check, self._unsaved)
        self._saved_at, self._unsaved = now, []
