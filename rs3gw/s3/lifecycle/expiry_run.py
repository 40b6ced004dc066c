"""Apply lifecycle rules: delete expired versions and abort old multipart uploads.

A run reads the keys that are due, for a limited time; the next run continues at its checkpoint.
Deletes are replicated like those of clients, so one node of a region does them: the first by name
of those that are reachable. Each node aborts its own uploads, which the others do not know.
Of a mirror's regions, only the main region deletes; the other one gets its deletes.
Nothing is deleted while others may have changes that are not here, or while a destination is still
owed it; see `expiry_waits`.
An operator can also run the rules of one bucket at once, on any node; that reads all their keys.
"""

import contextlib
import json
import logging
import threading
from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import asdict, dataclass
from datetime import datetime, timedelta
from functools import partial
from itertools import islice
from pathlib import Path

from django.conf import settings

from cluster import conf as cluster_conf
from cluster import selectors as cluster_selectors
from replication.log import write_holds
from replication.log.errors import WriteRefused
from replication.log.writes import bucket_consistency, multipart_uploads, object_writes
from replication.log.writes.object_writes import DeleteRequest
from replication.regions.agreed import mirror_terms
from replication.regions.agreed.held_change_values import DELETION
from replication.regions.expiry.expiry_waits import ChangesUnseen, ExpiryWaits, read_waits
from replication.regions.standby import held_changes
from replication.regions.standby.lifecycle_limits import ExpiryLimit
from rs3gw.common import clock, node_confirmation, stopping
from rs3gw.common.background_tasks.steps import run_steps
from rs3gw.common.errors import Rs3gwError
from rs3gw.notifications import capture
from rs3gw.s3.core import object_lock
from rs3gw.s3.core.errors import S3Error
from rs3gw.s3.imported_objects import is_exact_import_open
from rs3gw.s3.lifecycle import due_keys, schedule_updates
from rs3gw.s3.lifecycle.core.expiry_decisions import (
    Deletion,
    DeletionKind,
    LifecycleRule,
    RuleSet,
    deleting_rules,
    should_abort_upload,
)
from rs3gw.s3.lifecycle.due_keys import UNKNOWN_MS, Position
from rs3gw.s3.lifecycle.version_groups import (
    PAGE_ROWS,
    groups_of_keys,
    history_expiry_rules,
    key_pages,
    lifecycle_rules,
)
from rs3gw.s3.models import LifecycleAction
from rs3gw.storage import listing, past_versions, rows, selectors, version_attributes
from rs3gw.storage.core import write_causes
from rs3gw.storage.core.objects import Entry
from rs3gw.storage.core.siblings import Dot
from rs3gw.storage.core.version_at_time import History
from rs3gw.storage.errors import NodesUnreachable, NoSuchUpload
from rs3gw.storage.models import Bucket, MultipartUpload
from rs3gw.storage.version_attributes import VersionDot

logger = logging.getLogger(__name__)
BATCH_DELETES = 100
# The caller waits. What is left after this time needs another call.
MANUAL_RUN_SECONDS_MAX = 20.0
_running = threading.Lock()


@dataclass(frozen=True, slots=True)
class Checkpoint:
    """The last bucket and key that were done, and when that key was due; "" at the beginning."""

    bucket: str = ""
    key: str = ""
    due_ms: int = UNKNOWN_MS


@dataclass(slots=True)
class RunResult:
    """What a run of lifecycle rules has done."""

    objects: int = 0
    older_versions: int = 0
    aborted_uploads: int = 0
    waiting_for_copy: int = 0
    is_complete: bool = True
    last_key: str = ""


class _VersionChanged(Rs3gwError):
    """A version has changed since the decision to delete it."""


class _SettingsChanged(Rs3gwError):
    code = "SlowDown"
    retryable = True
    default_message = "The bucket's settings have changed meanwhile. Run its lifecycle rules again."


def run() -> bool:
    """Do the next part of the work, unless another thread does or this node is unconfirmed.

    Returns:
        Whether it has scanned all buckets, from the first to the last, and has nothing to retry.
    """
    if not node_confirmation.is_confirmed() or not _running.acquire(blocking=False):
        return False
    try:
        deadline = clock.monotonic() + settings.RS3GW_LIFECYCLE_RUN_MAX_SECONDS
        start = _load_checkpoint()
        walk = LifecycleScan(
            now=clock.utcnow(),
            day_seconds=settings.RS3GW_LIFECYCLE_DAY_SECONDS,
            start=start,
            is_late=lambda: clock.monotonic() > deadline or stopping.is_stopping(),
        )
        try:
            walk.run(is_acting=is_lifecycle_leader())
        finally:
            if walk.position != start:
                _save_checkpoint(walk.position)
        return start == walk.position == Checkpoint() and not walk.should_retry
    finally:
        _running.release()


def run_now(bucket: Bucket, *, after: str = "", is_forced: bool = False) -> RunResult:
    """Apply a bucket's saved rules now, beginning after a key.

    Raises:
        NodeUnconfirmed, WriteRefused: This node cannot delete now.
        ChangesUnseen: Changes of other nodes may be missing here, and the run is not forced.
        S3Error: The bucket's versions are being imported.
    """
    node_confirmation.require_confirmed()
    write_holds.check_accepts_writes(bucket)
    if not mirror_terms.is_main_for(bucket):
        raise S3Error(
            "InvalidRequest",
            f"This region is the standby for {bucket.name}. Run its lifecycle rules in the main "
            "region.",
        )
    if is_exact_import_open(bucket.name):
        raise S3Error(
            "InvalidRequest",
            f"The versions of {bucket.name} are being imported. Finish the import, then run its "
            "lifecycle rules.",
        )
    deadline = clock.monotonic() + MANUAL_RUN_SECONDS_MAX
    walk = LifecycleScan(
        now=clock.utcnow(),
        day_seconds=settings.RS3GW_LIFECYCLE_DAY_SECONDS,
        start=Checkpoint(bucket.name, after),
        is_forced=is_forced,
        is_late=lambda: clock.monotonic() > deadline,
    )
    with capture.caused_by(lambda: capture.LIFECYCLE):
        return walk.run_bucket(bucket)


def is_lifecycle_leader() -> bool:
    """Return whether this node deletes objects for its region now."""
    if not cluster_conf.is_enabled():
        return True
    this_node = cluster_selectors.self_info().node_id
    names = [node.node_id for node in cluster_selectors.routable()]
    return this_node in names and this_node == min(names)


def _checkpoint_path() -> Path:
    return Path(settings.RS3GW_DATA_DIR) / "lifecycle.json"


def _load_checkpoint() -> Checkpoint:
    try:
        value = json.loads(_checkpoint_path().read_text(encoding="utf-8"))
        return Checkpoint(str(value["bucket"]), str(value["key"]), int(value["due_ms"]))
    except OSError, ValueError, KeyError, TypeError:
        # Missing or damaged: starting again from the beginning is harmless.
        return Checkpoint()


def _save_checkpoint(position: Checkpoint) -> None:
    path = _checkpoint_path()
    draft = path.with_suffix(".tmp")
    draft.write_text(json.dumps(asdict(position)), encoding="utf-8")
    draft.replace(path)


class LifecycleScan:
    """One run over the buckets with rules; `position` is where the next run continues."""

    def __init__(
        self,
        *,
        now: datetime,
        day_seconds: float,
        start: Checkpoint,
        is_late: Callable[[], bool] = lambda: False,
        is_forced: bool = False,
    ) -> None:
        self.position = start
        self.should_retry = False
        self._now = now
        self._day_seconds = day_seconds
        self._is_late = is_late
        self._result = RunResult()
        self._settings: tuple[object, ...] = ()
        self._waits = ExpiryWaits(is_forced=is_forced)

    def run(self, *, is_acting: bool) -> None:
        """Abort this node's old uploads, and delete expired versions if it `is_acting`."""
        run_steps(self._update_schedules, partial(self._apply_rules, is_acting=is_acting))

    def _update_schedules(self) -> None:
        # The other half of the time is for the deletes.
        seconds_max = settings.RS3GW_LIFECYCLE_RUN_MAX_SECONDS / 2
        self.should_retry = not schedule_updates.update(self._day_seconds, seconds_max)

    def _apply_rules(self, *, is_acting: bool) -> None:
        buckets, first = selectors.list_buckets(), self.position.bucket
        self._walk_buckets(buckets, is_acting=is_acting)
        last = self.position.bucket
        self._waits.save({b.name for b in buckets if b.name < first or (last and b.name >= last)})

    def _walk_buckets(self, buckets: Sequence[Bucket], *, is_acting: bool) -> None:
        for bucket in buckets:
            self._settings = _deciding_settings(bucket)
            rules = RuleSet(lifecycle_rules(bucket) + history_expiry_rules(bucket))
            if bucket.name < self.position.bucket or not any(rule.is_enabled for rule in rules):
                continue
            # Until all versions have arrived, an old one may look like the current one.
            if is_exact_import_open(bucket.name):
                continue
            if bucket.name != self.position.bucket:
                self.position = Checkpoint(bucket.name)
            try:
                self._abort_uploads(bucket, rules, selectors.list_uploads)
                may_delete = is_acting and not bucket.writes_held_for
                after = Position(self.position.due_ms, self.position.key)
                pages = due_keys.pages(bucket, LifecycleAction.EXPIRE, self._now, after)
                if may_delete and not self._expire(bucket, deleting_rules(rules), pages):
                    return
            except (ChangesUnseen, NodesUnreachable, _SettingsChanged) as reason:
                logger.info("%s is left for the next run: %s", bucket.name, reason)
                self.should_retry = True
            except WriteRefused as refusal:
                logger.warning("lifecycle rules stop until the next run: %s", refusal)
                return
        self.position = Checkpoint()

    def run_bucket(self, bucket: Bucket) -> RunResult:
        """Apply the saved rules of one bucket, also to the uploads of other nodes."""
        self._settings = _deciding_settings(bucket)
        rules, result = lifecycle_rules(bucket), self._result
        deleting = deleting_rules(rules)
        pages = (
            [Position(key=key) for key in keys]
            for keys in key_pages(bucket, deleting, self.position.key)
        )
        result.is_complete = self._expire(bucket, deleting, pages) and self._abort_uploads(
            bucket, rules, multipart_uploads.gather_uploads
        )
        self._waits.save(read_waits().keys() - {bucket.name})
        result.last_key = "" if result.is_complete else self.position.key
        return result

    def _expire(self, bucket: Bucket, rules: RuleSet, pages: Iterator[list[Position]]) -> bool:
        """Apply the rules to each key; return False when the time of this run is over."""
        if not rules or not mirror_terms.is_main_for(bucket):
            return True
        limit = None
        for page in pages:
            limit = limit or ExpiryLimit(bucket)
            if limit.is_stopped:
                return True
            if self._is_late():
                return False
            for due in self._due_batches(bucket, rules, [one.key for one in page]):
                batch = [self._request(bucket, *one, rules) for one in due if limit.admit(one[0])]
                if not mirror_terms.is_main_for(bucket):
                    return True
                # A page may be left half done after progress: deleted versions are not read again.
                if batch and self._delete(bucket, batch) and self._is_late():
                    return False
            self.position = Checkpoint(bucket.name, page[-1].key, page[-1].due_ms)
        return True

    def _due_batches(
        self, bucket: Bucket, rules: RuleSet, keys: Sequence[str]
    ) -> Iterator[list[tuple[Entry, Deletion]]]:
        """Yield the versions of some keys that are due.

        Other nodes are asked only when something is due. All that is left is then decided again.
        """
        tried: set[Dot] = set()
        due = self._decide(bucket, rules, keys, tried)
        while batch := list(islice(due, BATCH_DELETES)):
            if self._catch_up(bucket):
                left = [key for key in keys if key >= batch[0][0].key]
                due = self._decide(bucket, rules, left, tried)
                batch = list(islice(due, BATCH_DELETES))
            tried.update((entry.actor, entry.seq) for entry, _ in batch)
            yield batch

    def _decide(
        self, bucket: Bucket, rules: RuleSet, keys: Sequence[str], tried: set[Dot]
    ) -> Iterator[tuple[Entry, Deletion]]:
        history = timedelta(seconds=History.from_text(bucket.history).days * self._day_seconds)
        history_hlc = past_versions.max_hlc_at(self._now - history)
        for group in groups_of_keys(bucket, rules, self._now, keys, skipped=set()):
            by_id = {entry.version_id: entry for entry in group.entries}
            for deletion in group.deletions(rules, self._now, self._day_seconds):
                entry = by_id[deletion.version_id]
                is_in_history = history and not entry.is_latest and entry.hlc > history_hlc
                if is_in_history or (entry.actor, entry.seq) in tried:
                    continue
                by_marker = deletion.kind == DeletionKind.EXPIRE_CURRENT and bool(bucket.versioning)
                if self._waits.waits_for_copy(bucket, entry, by_marker=by_marker):
                    tried.add((entry.actor, entry.seq))
                    self._result.waiting_for_copy += 1
                    self.should_retry = True
                else:
                    yield entry, deletion

    def _catch_up(self, bucket: Bucket) -> bool:
        """Wait for the changes of other nodes, unless that was just done; return whether it did."""
        is_needed = not self._waits.is_up_to_date(bucket)
        if is_needed:
            self._waits.catch_up(bucket)
        return is_needed

    def _require_same_settings(self, bucket: Bucket) -> None:
        current = selectors.find_bucket(bucket.name)
        if (
            current
            and current.pk == bucket.pk
            and current.settings_revision == bucket.settings_revision
        ):
            return
        if current is None or _deciding_settings(current) != self._settings:
            raise _SettingsChanged

    def _request(
        self, bucket: Bucket, entry: Entry, deletion: Deletion, rules: RuleSet
    ) -> DeleteRequest:
        is_current = deletion.kind == DeletionKind.EXPIRE_CURRENT
        return DeleteRequest(
            key=entry.key,
            version_id=None if is_current else entry.version_id,
            condition=self._unchanged_condition(bucket, entry, deletion),
            cause=_expiry_cause(entry, deletion, rules),
        )

    def _delete(self, bucket: Bucket, batch: Sequence[DeleteRequest]) -> bool:
        """Commit some deletes together; return whether any of them has succeeded."""
        self._require_same_settings(bucket)
        bucket_consistency.preflight(bucket)
        try:
            object_writes.delete_objects(bucket, batch)
        except Rs3gwError as error:
            self._record_failure(batch[0], error)
            return False
        for delete in batch:
            if isinstance(delete.result, Rs3gwError):
                self._record_failure(delete, delete.result)
            else:
                self._result.objects += delete.version_id is None
                self._result.older_versions += delete.version_id is not None
        return not all(isinstance(delete.result, Rs3gwError) for delete in batch)

    def _record_failure(self, delete: DeleteRequest, error: Rs3gwError) -> None:
        if isinstance(error, WriteRefused):
            raise error
        logger.info("lifecycle rules could not delete %r: %s", delete.key, error)
        self.should_retry |= error.retryable

    def _unchanged_condition(
        self, bucket: Bucket, entry: Entry, deletion: Deletion
    ) -> Callable[[Entry | None], None]:
        def condition(current: Entry | None) -> None:
            if current is None or (current.actor, current.seq) != (entry.actor, entry.seq):
                raise _VersionChanged("It was written or deleted meanwhile.")
            tags = _own_tags(current) if bucket.resolution else current.headers.tags
            if current.is_latest != entry.is_latest or tags != entry.headers.tags:
                raise _VersionChanged("Its tags or its newer versions have changed meanwhile.")
            kept = deletion.newer_versions
            if kept and not listing.has_newer_noncurrent(current, kept):
                raise _VersionChanged("It has become one of the versions to keep.")
            if deletion.kind != DeletionKind.EXPIRE_CURRENT:
                object_lock.check_delete(current.headers.lock, self._now, bypasses=False)

        return condition

    def _abort_uploads(
        self,
        bucket: Bucket,
        rules: tuple[LifecycleRule, ...],
        list_uploads: Callable[..., Sequence[MultipartUpload]],
    ) -> bool:
        """Abort the old ones of the listed uploads; return False when the time is over."""
        key_marker = id_marker = ""
        while any(rule.is_enabled and rule.abort_days is not None for rule in rules):
            uploads = list_uploads(
                bucket, prefix="", key_marker=key_marker, id_marker=id_marker, limit=PAGE_ROWS
            )
            for upload in uploads[:PAGE_ROWS]:
                if should_abort_upload(
                    rules,
                    upload.key,
                    upload.initiated_at,
                    now=self._now,
                    day_seconds=self._day_seconds,
                ):
                    members = self._waits.catch_up_with_members(bucket)
                    self._require_same_settings(bucket)
                    # It may have been completed or aborted concurrently.
                    with contextlib.suppress(NoSuchUpload):
                        multipart_uploads.abort_upload(upload=upload, must_answer=members)
                        self._result.aborted_uploads += 1
                    if self._is_late():
                        return False
            if len(uploads) <= PAGE_ROWS or self._is_late():
                return len(uploads) <= PAGE_ROWS
            key_marker, id_marker = uploads[PAGE_ROWS - 1].key, uploads[PAGE_ROWS - 1].upload_id
        return True


def _deciding_settings(bucket: Bucket) -> tuple[object, ...]:
    """Return the settings on which it depends what a run deletes."""
    rules = lifecycle_rules(bucket)
    has_work = bool(rules or bucket.history)
    deletion = held_changes.read(bucket, DELETION) if has_work else None
    columns = (bucket.versioning, bucket.history, bucket.resolution, bucket.writes_held_for)
    return bucket.pk, columns, rules, deletion


def _own_tags(entry: Entry) -> Mapping[str, str]:
    """Return a version's tags as a scan reads them, without those merged from concurrent writes."""
    assert entry.row_id is not None
    return rows.read_entries([entry.row_id])[0].headers.tags


def _expiry_cause(entry: Entry, deletion: Deletion, rules: RuleSet) -> str:
    used = (rule for rule in rules.for_key(entry.key) if rule.rule_id == deletion.rule_id)
    if not any(rule.filter and rule.filter.tags for rule in used):
        return write_causes.EXPIRY
    return write_causes.expiry_by_tags(version_attributes.read(VersionDot(entry.actor, entry.seq)))
