"""Runs the job that imports a bucket: it walks the source's listing and fetches what is missing.

The source is another S3 server, or the drives of a stopped MinIO; "here" is this region. A worker
runs the job in "turns", which are time slices, and the job's cursor lets the next turn resume. The
job goes through these phases:

- `COUNT` lists the source to get the totals for the progress bar.
- `COPY` fetches the objects.
- `READY` waits until the operator has switched the clients over and finishes the import.
- `LAST` is a further pass that fetches what has changed at the source since.
- `PROTECT` waits until the objects have their redundant copies or erasure-coded pieces.

A key that was not copied is noted in the job as a "difference" with a cause, and `job.left` counts
the differences that need an operator. An "exact" import also keeps version ids, dates and locks.
"""

import threading
from collections.abc import Collection, Iterator, Sequence
from dataclasses import dataclass

from django.conf import settings

from cluster.errors import PeerError
from replication.jobs import controls
from replication.jobs.turns import Turn
from replication.log.core.circuit_breaker import Outcome, Permission
from replication.log.errors import (
    DestinationRefused,
    EventRefused,
    WriteIndeterminate,
)
from replication.log.sending import link_breakers
from replication.log.writes import bucket_consistency
from replication.models import (
    CopyJob,
    ReplicationRegion,
    TakenState,
)
from replication.regions.s3_endpoints.core import SIDECAR_KEY
from replication.regions.s3_endpoints.parallel_transfers import ParallelTransfers
from replication.repair import read_repair
from replication.repair.placement import plan_room
from replication.repair.protection import goal_progress, protection_goal
from rs3gw.bodies.errors import TransferInterrupted
from rs3gw.common.errors import Rs3gwError
from rs3gw.importing.buckets import import_jobs
from rs3gw.importing.core.import_plan import (
    MISMATCH,
    Deletes,
    ListedVersion,
    Options,
    Phase,
    Step,
    key_problem,
    missing_versions,
    next_step,
    source_mark,
)
from rs3gw.importing.core.version_comparison import (
    deleted_at_source,
    has_newer_unversioned,
    is_imported,
    ordered_live_versions,
)
from rs3gw.importing.objects.exact_versions import KeyHistory, read_key_entries
from rs3gw.importing.objects.fetched_objects import (
    KeyChangedLocally,
    Transfer,
    import_version,
    local_key_state,
)
from rs3gw.importing.objects.import_source import BytesMismatch, Source
from rs3gw.storage import selectors
from rs3gw.storage.core.objects import UNVERIFIED
from rs3gw.storage.disks import disk_probes
from rs3gw.storage.models import Bucket, ObjectState, ObjectVersion

# The position is saved after so many keys, or after more if they take only seconds.
KEYS_PER_CHECKPOINT = 50
# The count gives up beyond this many keys, so that an endless listing cannot keep the job running.
OBJECTS_MAX = 2_000_000_000
# The causes of differences, as the operator reads them.
NOT_READ = "cannot be read there"
NOT_STORED = "cannot be stored here"
DELETED_AT_SOURCE = "deleted at the source"
NOT_SEARCHED = "may hide keys that were not copied"
WRONG_HERE = "have wrong bytes here"
NOT_VERIFIED = "copied, but not verified"
# How many unverified keys a job's sample may name. The rest of the sample is kept for the keys that
# need an operator.
UNVERIFIED_NAMED_MAX = 5
CHANGED_ON_BOTH = "changed here, and later in MinIO"
# Keys of `CopyJob.tally`. `KEPT` counts the copies that the source has deleted but that are still
# here. `MARK` is the position of the wait for protection, as `goal_progress` returns it.
KEPT, MARK = "kept", "mark"


@dataclass(frozen=True, slots=True)
class _KeyPlan:
    """One key of the source, and the versions to be fetched, the oldest first."""

    newest: ListedVersion
    step: Step
    wanted: Sequence[ListedVersion]


def run_import(turn: Turn[CopyJob]) -> None:
    """Continue an import until the turn ends.

    Raises:
        PeerError: The source fails or answers wrongly; the next turn retries.
        Rs3gwError: This region cannot store objects now.
    """
    job, options = turn.job, Options.from_json(turn.job.options)
    region = ReplicationRegion.objects.filter(name=job.region).first()
    bucket = selectors.find_bucket(job.bucket)
    if bucket is None or not (region or options.is_from_drives):
        lost = "bucket" if bucket is None else "source"
        turn.set_error(f"The {lost} no longer exists. Cancel the import.")
        return
    if main := bucket.writes_held_for:
        # It would wait, and go on unexpectedly at the next fail-over.
        turn.set_error(
            f"Paused, because {main} takes the bucket's writes now. The fail-over waits for this "
            f"import: cancel it, and import the bucket in {main}."
        )
        turn.save()
        controls.pause(job, author="")
    elif job.phase == Phase.PROTECT:
        _finish_when_protected(turn)
    elif region is None:
        turn.set_error("")
        _DriveImportRun(turn, import_jobs.open_drives(options), bucket).run()
    else:
        _run_from_server(turn, region, bucket)


def _finish_when_protected(turn: Turn[CopyJob]) -> None:
    """Finish the job if its objects have their redundancy, or else wait in the phase `PROTECT`.

    An operator who sees 100 % switches the source off, so the job must not end earlier.
    """
    if protection_goal.current() is None:
        turn.finish("")
        return
    progress = goal_progress.current(turn.job.tally.get(MARK, ""))
    turn.job.phase, turn.job.tally = Phase.PROTECT.value, {MARK: progress.mark}
    if progress.is_done:
        turn.finish("")
    else:
        why = " ".join(progress.obstacles)
        turn.set_error(f"The objects are here, but not protected yet. {why}" if why else "")


def _run_from_server(turn: Turn[CopyJob], region: ReplicationRegion, bucket: Bucket) -> None:
    """Run a turn of an import from an S3 server, unless the link's circuit breaker is open."""
    job, link = turn.job, link_breakers.region_key(region.name)
    if link_breakers.send_permission(link) is Permission.WAIT:
        retry_at = link_breakers.next_try_at(link)
        turn.set_error(f"The link to {job.region} is not retried until {retry_at:%H:%M:%S} UTC.")
        return
    # The client library is large: only nodes that import load it.
    from rs3gw.importing.s3_source.source_bucket import connect

    options = Options.from_json(job.options)
    walk = _ExactImportRun if options.is_exact else _ImportRun
    try:
        walk(turn, connect(region, options.source), bucket).run()
        link_breakers.record_outcome(link, Outcome.OK)
        if job.phase != Phase.PROTECT:
            turn.set_error("")
    except PeerError as error:
        link_breakers.record_outcome(link, link_breakers.classify_error(error), error.message)
        raise


class _ImportRun:
    """One turn of an ordinary import, which stores each object as a new write."""

    def __init__(self, turn: Turn[CopyJob], source: Source, bucket: Bucket) -> None:
        self._turn = turn
        self._job = turn.job
        self._source = source
        self._bucket = bucket
        self._options = Options.from_json(turn.job.options)
        self._transfer = Transfer(self._options.bytes_per_second)
        self._downloads = ParallelTransfers(
            source.window, self._transfer.bytes_per_second(), self._abort_if_halted
        )

    def run(self) -> None:
        if self._job.phase in ("", Phase.READY):
            self._begin(Phase.LAST if self._job.phase else Phase.COUNT)
        while self._turn.should_continue():
            keys, is_last = self._source.list_keys(
                self._job.cursor_key, has_versions=self._options.has_versions
            )
            if self._job.phase == Phase.COUNT:
                self._count(keys)
            elif not self._copy(keys, is_last=is_last):
                return
            if is_last and not self._next_phase():
                return

    @property
    def _is_last_pass(self) -> bool:
        """Whether the source has stopped changing, so that its tags, locks and deletes count."""
        return self._job.phase == Phase.LAST

    def _begin(self, phase: Phase) -> None:
        """Enter a phase, and reset the job's cursor and counters for a new pass over the source."""
        job = self._job
        job.phase, job.cursor_key = phase.value, ""
        job.done_objects = job.done_bytes = 0
        job.differing = job.repaired = job.left = 0
        job.causes, job.sample, job.tally = {}, [], {}
        if phase in (Phase.COUNT, Phase.LAST):
            job.worked_seconds = 0.0
        if phase == Phase.COUNT:
            job.total_objects = job.total_bytes = 0

    def _next_phase(self) -> bool:
        """Advance to the next phase; return whether it has work to do now."""
        if self._job.phase == Phase.COUNT:
            self._begin(Phase.COPY)
            self._job.worked_seconds = 0.0
            return True
        if self._is_last_pass:
            self._end_last_pass()
            return False
        if self._options.is_finishing:
            self._begin(Phase.LAST)
            return True
        self._job.phase = Phase.READY.value
        return False

    def _end_last_pass(self) -> None:
        _finish_when_protected(self._turn)

    def _count(self, keys: Sequence[Sequence[ListedVersion]]) -> None:
        for versions in keys:
            self._job.total_objects += 1
            self._job.total_bytes += _size_of(versions)
            self._job.cursor_key = versions[-1].key
        self._turn.save()
        if self._job.total_objects > OBJECTS_MAX:
            text = f"{self._job.region} lists more than {OBJECTS_MAX:,} objects."
            raise DestinationRefused(text, Outcome.FAILED)

    def _copy(self, keys: Sequence[Sequence[ListedVersion]], *, is_last: bool) -> bool:
        """Bring some keys up to date; return False when the turn ended before the last of them."""
        for chunk in self._chunks(keys):
            if chunk[0] is not keys[0] and not self._turn.should_continue():
                return False
            before = self._job.cursor_key
            bucket_consistency.preflight(self._bucket)
            self._transfer.room_bytes = room_for_objects()
            if not self._import_all(self._plan(chunk)):
                return False
            if self._is_last_pass:
                if not self._import_hidden(chunk):
                    return False
                is_end = is_last and chunk[-1] is keys[-1]
                self._check_deleted(before, "" if is_end else chunk[-1][-1].key, chunk)
                if self._turn.is_halted():
                    return False
            self._job.done_objects += len(chunk)
            self._job.done_bytes += sum(map(_size_of, chunk))
            self._job.cursor_key = chunk[-1][-1].key
            self._turn.save()
        if not keys and is_last and self._is_last_pass:
            self._check_deleted(self._job.cursor_key, "", [])
        return not self._turn.is_halted()

    def _chunks(
        self, keys: Sequence[Sequence[ListedVersion]]
    ) -> Iterator[Sequence[Sequence[ListedVersion]]]:
        """Split keys at the points where the position is saved."""
        count_max = KEYS_PER_CHECKPOINT * settings.RS3GW_S3_REGION_CONNECTIONS
        while keys:
            sizes_bytes = list(map(_size_of, keys[:count_max]))
            count = self._source.window.count_for_batch(sizes_bytes, self._downloads.limit)
            count = max(KEYS_PER_CHECKPOINT, count)
            yield keys[:count]
            keys = keys[count:]

    def _plan(self, keys: Sequence[Sequence[ListedVersion]]) -> list[_KeyPlan]:
        """Plan the action for each key."""
        names = [versions[-1].key for versions in keys if not key_problem(versions[-1].key)]
        local = {
            key: local_key_state(entry)
            for key, entry in selectors.newest_entries(self._bucket, names).items()
        }
        planned = []
        for versions in keys:
            newest = versions[-1]
            if SIDECAR_KEY.fullmatch(newest.key):
                # rs3gw wrote this object itself, as the sidecar of a copy.
                planned.append(_KeyPlan(newest, Step.SAME, ()))
                continue
            if self._options.has_versions:
                marks = self._marks_of(newest.key) if newest.key in local else []
                step, wanted = missing_versions(versions, local.get(newest.key), marks)
            else:
                step, wanted = next_step(newest, local.get(newest.key)), versions
            planned.append(_KeyPlan(newest, step, wanted if step is Step.FETCH else ()))
        return planned

    def _marks_of(self, key: str) -> list[dict[str, str]]:
        """Return the marks that say which versions of the source the copies of a key came from."""
        rows = ObjectVersion.objects.filter(bucket=self._bucket, key=key)
        found = rows.values_list("headers", flat=True)
        return [source_mark(headers.get("imported", {})) for headers in found]

    def _import_all(self, keys: Sequence[_KeyPlan]) -> bool:
        """Fetch the missing versions of these keys; return False if the job was halted."""
        for key in keys:
            if key.step in (Step.WRITTEN_HERE, Step.DELETED_HERE):
                self._note_difference(key.step.value, key.newest.key)
        wanted = [key for key in keys if key.wanted]
        results = self._downloads.run(self._import_key, wanted, lambda key: _size_of(key.wanted))
        for key, (size_bytes, cause) in zip(wanted, results, strict=True):
            if cause == TransferInterrupted.__name__:
                return False
            if cause == Step.SAME:
                continue
            self._job.sent_bytes += size_bytes
            if not cause:
                self._job.sent_objects += 1
            if cause:
                self._note_difference(cause, key.newest.key)
            elif self._job.phase == Phase.LAST:
                self._job.repaired += 1
        self._account_for(keys)
        return True

    def _account_for(self, keys: Sequence[_KeyPlan]) -> None:
        """Note in the job which of these keys have a copy that nothing at the source verifies."""
        names = [key.newest.key for key in keys if not key_problem(key.newest.key)]
        copies = ObjectVersion.objects.filter(bucket=self._bucket, key__in=names)
        unverified = copies.filter(headers__imported__has_key=UNVERIFIED)
        self._note_unverified(set(unverified.values_list("key", flat=True)))

    def _note_unverified(self, keys: Collection[str]) -> None:
        """Count keys as unverified in the job, and name only the first few in the job's sample."""
        job = self._job
        for key in sorted(keys):
            sample = job.sample
            job.note_difference(NOT_VERIFIED, self._bucket.name, key)
            if job.causes[NOT_VERIFIED] > UNVERIFIED_NAMED_MAX:
                job.sample = sample

    def _import_hidden(self, keys: Sequence[Sequence[ListedVersion]]) -> bool:
        """Fetch the keys that the source's listing omits below these keys; return False if halted.

        Only an exact import looks for such keys.
        """
        return True

    def _is_source_whole(self) -> bool:
        """Return whether the source is complete, so that a key which it lacks was deleted there.

        This is False while one of MinIO's drives is missing or healing.
        """
        return True

    def _note_difference(self, cause: str, key: str) -> None:
        """Record in the job that a key differs from its source, and why."""
        if cause == DELETED_AT_SOURCE and not self._is_source_whole():
            return
        # Count only keys that need an operator, not those that were changed here on purpose.
        if cause not in (Step.WRITTEN_HERE, Step.DELETED_HERE, DELETED_AT_SOURCE):
            self._job.left += 1
        self._job.note_difference(cause, self._bucket.name, key)

    def _abort_if_halted(self) -> None:
        if self._turn.is_halted():
            self._transfer.halted.set()

    def _import_key(self, key: _KeyPlan) -> tuple[int, str]:
        """Fetch the versions of a key; return their bytes, and the cause of a failure or "".

        Raises:
            PeerError: The source stopped answering.
            Rs3gwError: This region cannot store objects now.
        """
        if problem := key_problem(key.newest.key):
            return 0, problem
        if self._transfer.halted.is_set():
            return 0, TransferInterrupted.__name__
        try:
            return self._fetch(key)
        except TransferInterrupted:
            return 0, TransferInterrupted.__name__
        except Rs3gwError as error:
            if isinstance(error, BytesMismatch) and self._options.is_from_drives:
                return 0, MISMATCH
            cause = _object_failure_cause(error)
            if cause is None:
                raise
            return 0, cause

    def _fetch(self, key: _KeyPlan) -> tuple[int, str]:
        """Fetch a key's wanted versions; return their size, and a difference's cause if any."""
        # Fetch what a client has just written on another node, so that the import does not
        # replace it.
        read_repair.prepare_read(self._bucket, key.newest.key, is_behind=True)
        source, bucket, transfer = self._source, self._bucket, self._transfer
        return sum(import_version(source, bucket, one, transfer) for one in key.wanted), ""

    def _check_deleted(
        self, after: str, until: str, keys: Sequence[Sequence[ListedVersion]]
    ) -> None:
        """Report the copies in a key range that the source has deleted; they stay here."""
        copies = ObjectVersion.objects.filter(
            bucket=self._bucket, is_latest=True, state=ObjectState.LIVE, key__gt=after
        )
        if until:
            copies = copies.filter(key__lte=until)
        listed = {versions[-1].key for versions in keys}
        rows = copies.filter(headers__has_key="imported").values_list("key", flat=True)
        for key in rows.iterator():
            if key not in listed:
                self._note_difference(DELETED_AT_SOURCE, key)


class _ExactImportRun(_ImportRun):
    """One turn of an exact import.

    Its last pass only counts the copies that the source no longer has, unless a person has decided
    to delete them: a source that has lost an object answers as one that has deleted it.
    """

    def __init__(self, turn: Turn[CopyJob], source: Source, bucket: Bucket) -> None:
        super().__init__(turn, source, bucket)
        self._tally_lock = threading.Lock()
        # The versions that were fetched for the present chunk of keys.
        self._fetched: set[ListedVersion] = set()

    def _end_last_pass(self) -> None:
        kept = self._job.tally.get(KEPT, 0)
        if kept and self._options.deletes == Deletes.GUARDED:
            self._job.phase, self._job.tally = Phase.READY.value, {import_jobs.HELD: kept}
        else:
            _finish_when_protected(self._turn)

    def _sync(self, key: str, versions: Sequence[ListedVersion]) -> KeyHistory:
        """Make a key's versions here match `versions`, and count the deletes not applied."""
        deletes = Deletes(self._options.deletes)
        history = KeyHistory(self._source, self._bucket, key, self._transfer, deletes)
        history.sync(versions, with_attributes=self._is_last_pass)
        self._fetched.update(history.fetched)
        if history.kept:
            with self._tally_lock:
                self._job.tally = {KEPT: self._job.tally.get(KEPT, 0) + history.kept}
        return history

    def _plan(self, keys: Sequence[Sequence[ListedVersion]]) -> list[_KeyPlan]:
        self._fetched.clear()
        return [_KeyPlan(versions[-1], Step.FETCH, versions) for versions in keys]

    def _import_hidden(self, keys: Sequence[Sequence[ListedVersion]]) -> bool:
        hidden = self._hidden_keys([versions[-1].key for versions in keys])
        for chunk in self._chunks(hidden):
            if self._turn.is_halted() or not self._import_all(self._plan(chunk)):
                return False
        self._job.done_objects += len(hidden)
        self._job.done_bytes += sum(map(_size_of, hidden))
        return True

    def _hidden_keys(self, listed: Sequence[str]) -> list[list[ListedVersion]]:
        """Return the keys such as `a/b`, which MinIO does not list while there is an object `a`."""
        # An empty result means something only if the same request finds a key that exists.
        if not any(map(self._source.is_on_drives, listed[:3])):
            if NOT_SEARCHED not in self._job.causes:
                self._note_difference(NOT_SEARCHED, listed[0])
            return []
        hidden: list[list[ListedVersion]] = []
        found = self._downloads.run(self._source.keys_below, listed)
        for key, below in zip(listed, found, strict=True):
            if below is None:
                self._note_difference(NOT_SEARCHED, key)
            hidden += below or []
        return hidden

    def _fetch(self, key: _KeyPlan) -> tuple[int, str]:
        history = self._sync(key.newest.key, key.wanted)
        size_bytes = _size_of(history.fetched)
        entries = read_key_entries(self._bucket, key.newest.key)
        if history.kept:
            return size_bytes, DELETED_AT_SOURCE
        if self._options.is_from_drives and has_newer_unversioned(key.wanted, entries):
            return size_bytes, CHANGED_ON_BOTH
        if all(map(is_imported, entries)):
            return size_bytes, "" if history.fetched else Step.SAME.value
        is_written = any(
            not is_imported(e) and not e.is_delete_marker for e in ordered_live_versions(entries)
        )
        return size_bytes, (Step.WRITTEN_HERE if is_written else Step.DELETED_HERE).value

    def _check_deleted(
        self, after: str, until: str, keys: Sequence[Sequence[ListedVersion]]
    ) -> None:
        """Delete the copies in a key range that the source has deleted; report those that stay."""
        copies = ObjectVersion.objects.filter(
            bucket=self._bucket, key__gt=after, headers__has_key="imported"
        ).exclude(state=ObjectState.TOMBSTONE)
        if until:
            copies = copies.filter(key__lte=until)
        copies = copies.exclude(key__in=[versions[-1].key for versions in keys])
        names = copies.order_by("key").values_list("key", flat=True).distinct()
        # If somebody has emptied the source too early, these are the only copies.
        is_emptied = not after and not keys
        while not self._turn.is_halted() and (
            chunk := list(names.filter(key__gt=after)[:KEYS_PER_CHECKPOINT])
        ):
            for key in chunk:
                if "/" in key and self._source.is_on_drives(key):
                    # It is only hidden, and is updated with the key that hides it.
                    continue
                if not is_emptied:
                    self._sync(key, [])
                if deleted_at_source([], read_key_entries(self._bucket, key)):
                    self._note_difference(DELETED_AT_SOURCE, key)
            after = chunk[-1]


class _DriveImportRun(_ExactImportRun):
    """One turn of an import from MinIO's drives. They do not change, so one pass is enough."""

    def _account_for(self, keys: Sequence[_KeyPlan]) -> None:
        """Record the state of each version of these keys, and verify copies from earlier turns."""
        # Few nodes need this code.
        from rs3gw.importing.drives.copy_audit import CopyAudit

        checks = CopyAudit(self._options.source, self._bucket, self._transfer, self._downloads)
        records = checks.check({key.newest.key: key.wanted for key in keys}, self._fetched)
        self._note_unverified({one.key for one in records if one.state == TakenState.UNVERIFIED})
        for key in sorted({one.key for one in records if one.state == TakenState.WRONG}):
            self._note_difference(WRONG_HERE, key)

    @property
    def _is_last_pass(self) -> bool:
        return self._job.phase in (Phase.COPY, Phase.LAST)

    def _import_hidden(self, keys: Sequence[Sequence[ListedVersion]]) -> bool:
        return True

    def _is_source_whole(self) -> bool:
        from rs3gw.importing.drives import open_drives

        return open_drives.volume().is_whole

    def _end_last_pass(self) -> None:
        """Finish the job, or wait for the operator if keys could not be copied."""
        from rs3gw.importing.drives import taken_versions

        taken_versions.forget_unlisted(self._options.source)
        if self._job.left and not self._options.is_finishing:
            self._job.phase = Phase.READY.value
        else:
            _finish_when_protected(self._turn)


def room_for_objects() -> int:
    """Return the bytes that imports may still store; the rest of the room is for clients."""
    disk_probes.check_all()
    return plan_room.spare_bytes()


def _size_of(versions: Sequence[ListedVersion]) -> int:
    return sum(one.size_bytes for one in versions)


def _object_failure_cause(error: Rs3gwError) -> str | None:
    """Return why one object failed, or None if the error affects all objects."""
    if isinstance(error, WriteIndeterminate):
        # It is stored here, and on its way to the other nodes.
        return ""
    if isinstance(error, KeyChangedLocally):
        return Step.WRITTEN_HERE.value
    is_denied = isinstance(error, DestinationRefused) and error.outcome is Outcome.CONFIG_ERROR
    if isinstance(error, EventRefused) or is_denied:
        # The access key may list the object but not read it.
        return NOT_READ
    return None if isinstance(error, PeerError) or error.retryable else NOT_STORED
