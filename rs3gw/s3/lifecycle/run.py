"""Carry out lifecycle rules: delete expired versions and abort old multipart uploads.

A run does a limited amount of work and stores where it stopped; the next run continues there.
Deletes are replicated like those of clients, so one node of a region does them: the first by name
of those that are reachable. Each node aborts its own uploads, which the others do not know.
"""

import contextlib
import json
import logging
import threading
from collections.abc import Callable
from dataclasses import asdict, dataclass
from datetime import datetime
from pathlib import Path

from django.conf import settings

from cluster import conf as cluster_conf
from cluster import selectors as cluster_selectors
from replication.log import consistency, multipart_uploads, object_writes
from replication.log.errors import WriteRefused
from replication.regions.importing.imports import is_exact_import_open
from rs3gw.common import clock, confirmation
from rs3gw.common.errors import Rs3gwError
from rs3gw.s3.core import object_lock
from rs3gw.s3.lifecycle.core.rules import Deletion, DeletionKind, LifecycleRule, decide_upload
from rs3gw.s3.lifecycle.versions import PAGE_ROWS, history_rules, rules_of, versions_for
from rs3gw.storage import selectors
from rs3gw.storage.core.objects import Entry
from rs3gw.storage.errors import NoSuchUpload
from rs3gw.storage.models import Bucket

logger = logging.getLogger(__name__)
KEYS_A_RUN_MAX = 1_000_000
SECONDS_A_RUN_MAX = 600.0
_running = threading.Lock()


@dataclass(frozen=True, slots=True)
class Position:
    """The last bucket and key that were done; "" at the beginning."""

    bucket: str = ""
    key: str = ""


class _Changed(Rs3gwError):
    """A version has changed since the decision to delete it."""


def run() -> None:
    """Do the next part of the work, unless another thread does or this node is unconfirmed."""
    if not confirmation.is_confirmed() or not _running.acquire(blocking=False):
        return
    try:
        deadline = clock.monotonic() + SECONDS_A_RUN_MAX
        walk = Walk(
            now=clock.utcnow(),
            day_seconds=settings.RS3GW_LIFECYCLE_DAY_SECONDS,
            start=_load(),
            is_late=lambda: clock.monotonic() > deadline,
        )
        try:
            walk.run(is_acting=is_acting())
        finally:
            _save(walk.position)
    finally:
        _running.release()


def is_acting() -> bool:
    """Return whether this node deletes objects for its region now."""
    if not cluster_conf.is_enabled():
        return True
    this_node = cluster_selectors.self_info().node_id
    names = [node.node_id for node in cluster_selectors.routable()]
    return this_node in names and this_node == min(names)


def _position_path() -> Path:
    return Path(settings.RS3GW_DATA_DIR) / "lifecycle.json"


def _load() -> Position:
    try:
        value = json.loads(_position_path().read_text(encoding="utf-8"))
        return Position(str(value["bucket"]), str(value["key"]))
    except (OSError, ValueError, KeyError, TypeError):
        # Missing or damaged: starting again from the beginning is harmless.
        return Position()


def _save(position: Position) -> None:
    path = _position_path()
    draft = path.with_suffix(".tmp")
    draft.write_text(json.dumps(asdict(position)), encoding="utf-8")
    draft.replace(path)


class Walk:
    """One run over the buckets with rules; `position` is where the next run continues."""

    def __init__(
        self,
        *,
        now: datetime,
        day_seconds: float,
        start: Position,
        keys_max: int = KEYS_A_RUN_MAX,
        is_late: Callable[[], bool] = lambda: False,
    ) -> None:
        self.position = start
        self._now = now
        self._day_seconds = day_seconds
        self._keys_left = keys_max
        self._is_late = is_late

    def run(self, *, is_acting: bool) -> None:
        """Abort this node's old uploads, and delete expired versions if it `is_acting`."""
        for bucket in sorted(selectors.list_buckets(), key=lambda bucket: bucket.name):
            rules = rules_of(bucket) + history_rules(bucket)
            if bucket.name < self.position.bucket or not any(rule.is_enabled for rule in rules):
                continue
            # Until all versions have arrived, an old one may look like the current one.
            if is_exact_import_open(bucket.name):
                continue
            if bucket.name != self.position.bucket:
                self.position = Position(bucket.name)
            try:
                self._abort_uploads(bucket, rules)
                may_delete = is_acting and not bucket.writes_held_for
                if may_delete and not self._walk_bucket(bucket, rules):
                    return
            except WriteRefused as refusal:
                logger.warning("lifecycle rules stop until the next run: %s", refusal)
                return
        self.position = Position()

    def _walk_bucket(self, bucket: Bucket, rules: tuple[LifecycleRule, ...]) -> bool:
        """Apply the rules to each key; return False when the time of this run is over."""
        deleting = [rule for rule in rules if rule.is_enabled and _deletes(rule)]
        if not deleting:
            return True
        for group in versions_for(bucket, deleting, self._now, after=self.position.key):
            if group.is_first and (self._keys_left <= 0 or self._is_late()):
                return False
            self._keys_left -= group.is_first
            by_id = {entry.version_id: entry for entry in group.entries}
            for deletion in group.deletions(deleting, self._now, self._day_seconds):
                self._delete(bucket, by_id[deletion.version_id], deletion)
            if group.is_last:
                self.position = Position(bucket.name, group.key)
        return True

    def _delete(self, bucket: Bucket, entry: Entry, deletion: Deletion) -> None:
        is_current = deletion.kind == DeletionKind.EXPIRE_CURRENT
        consistency.preflight(bucket)
        try:
            object_writes.delete_object(
                bucket=bucket,
                key=entry.key,
                version_id=None if is_current else entry.version_id,
                condition=self._unless_changed(entry, is_current=is_current),
            )
        except WriteRefused:
            raise
        except Rs3gwError as error:
            logger.info("rule %r could not delete %r: %s", deletion.rule_id, entry.key, error)

    def _unless_changed(self, entry: Entry, *, is_current: bool) -> Callable[[Entry | None], None]:
        def condition(current: Entry | None) -> None:
            if current is None or (current.actor, current.seq) != (entry.actor, entry.seq):
                raise _Changed("It was written or deleted meanwhile.")
            if not is_current:
                object_lock.check_delete(current.headers.lock, self._now, bypasses=False)

        return condition

    def _abort_uploads(self, bucket: Bucket, rules: tuple[LifecycleRule, ...]) -> None:
        key_marker = id_marker = ""
        while any(rule.is_enabled and rule.abort_days is not None for rule in rules):
            uploads = selectors.list_uploads(
                bucket, key_marker=key_marker, id_marker=id_marker, limit=PAGE_ROWS
            )
            for upload in uploads[:PAGE_ROWS]:
                if decide_upload(
                    rules,
                    upload.key,
                    upload.initiated_at,
                    now=self._now,
                    day_seconds=self._day_seconds,
                ):
                    # It may have been completed or aborted meanwhile.
                    with contextlib.suppress(NoSuchUpload):
                        multipart_uploads.abort_upload(upload=upload)
            if len(uploads) <= PAGE_ROWS or self._is_late():
                return
            key_marker, id_marker = uploads[PAGE_ROWS - 1].key, uploads[PAGE_ROWS - 1].upload_id


def _deletes(rule: LifecycleRule) -> bool:
    return rule.expiration is not None or rule.noncurrent_expiration is not None
