"""Imports a bucket with a job that walks the source's listing and fetches missing objects."""

from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from typing import TYPE_CHECKING

from django.conf import settings

from cluster.errors import PeerError
from replication.bodies.errors import TransferInterrupted
from replication.core.job_state import JobSpec
from replication.jobs import controls
from replication.jobs.turns import Turn
from replication.log import job_owners, write_holds
from replication.log.core.circuit_breaker import Outcome, Permission
from replication.log.errors import (
    ControlError,
    DestinationRefused,
    EventRefused,
    WriteIndeterminate,
)
from replication.log.sending import link_breakers
from replication.log.writes import bucket_consistency, bucket_writes
from replication.models import (
    OPEN_STATES,
    CopyJob,
    CopyKind,
    JobState,
    RegionKind,
    ReplicationRegion,
)
from replication.regions.importing.core.import_plan import (
    ListedVersion,
    Options,
    Phase,
    Step,
    key_problem,
    missing_versions,
    next_step,
)
from replication.regions.importing.core.version_comparison import (
    deleted_at_source,
    is_imported,
    ordered_live_versions,
)
from replication.regions.importing.exact_versions import KeyHistory, read_key_entries
from replication.regions.importing.fetched_objects import (
    KeyChangedLocally,
    Transfer,
    import_version,
    local_key_state,
)
from replication.regions.s3_endpoints.core import SIDECAR_KEY
from replication.regions.s3_endpoints.parallel_transfers import ParallelTransfers
from replication.repair import read_repair
from rs3gw.common.errors import Rs3gwError
from rs3gw.storage import selectors
from rs3gw.storage.core.bucket_name_rules import check_bucket_name
from rs3gw.storage.models import Bucket, ObjectState, ObjectVersion

if TYPE_CHECKING:
    from replication.regions.importing.source_bucket import Source

# The position is saved after so many keys, or after more if they take only seconds.
KEYS_PER_CHECKPOINT = 50
OBJECTS_MAX = 2_000_000_000
NOT_READ = "cannot be read there"
NOT_STORED = "cannot be stored here"
DELETED_AT_SOURCE = "deleted at the source"
NOT_SEARCHED = "may hide keys that were not copied"


def start(
    *, bucket: str, region: str, options: Options, author: str = "", restart: bool = False
) -> CopyJob:
    """Start to import a bucket; a node of the region picks the job up within seconds.

    The bucket is created if it is missing, and may hold objects. With `restart`, an open import
    walks its source again.

    Raises:
        ControlError: There is no such source, a bucket name is invalid, or an import is open.
    """
    if not ReplicationRegion.objects.filter(name=region, kind=RegionKind.S3).exists():
        raise ControlError(f"There is no S3 region {region!r}. Add it first, with its keys.")
    for name in (bucket, options.source):
        if problem := check_bucket_name(name):
            raise ControlError(f"{name!r} is not a valid bucket name: {problem}")
    if options.bytes_per_second < 0:
        raise ControlError("The limit is a number of bytes a second, or 0 for no limit.")
    target = selectors.find_bucket(bucket) or bucket_writes.create_bucket(name=bucket)
    write_holds.check_accepts_writes(target)
    if options.has_versions and not options.is_exact and target.versioning != "Enabled":
        bucket_writes.put_bucket_setting(
            bucket=target, name="versioning", value="Enabled", author=author
        )
    order = JobSpec(kind=CopyKind.IMPORT, region=region, bucket=bucket, options=options.to_json())
    return controls.start(order, f"import of {options.source}", author=author, restart=restart)


def find(bucket: str) -> CopyJob:
    """Return the last import of a bucket; raise `ControlError` if there was none."""
    job = CopyJob.objects.filter(kind=CopyKind.IMPORT, bucket=bucket).first()
    if job is None:
        raise ControlError(f"Nothing was imported into {bucket!r}.")
    return job


def is_exact_import_open(bucket: str) -> bool:
    jobs = CopyJob.objects.filter(kind=CopyKind.IMPORT, bucket=bucket, state__in=OPEN_STATES)
    exact = (job for job in jobs if Options.from_json(job.options).is_exact)
    return not all(map(job_owners.has_bucket_owner_changed, exact))


def finish(job: CopyJob, *, author: str) -> None:
    """Copy the source's last changes, then end the import and its read-through.

    Clients must write here by now: later writes to the source are not copied.

    Raises:
        ControlError: The job has ended already, or is no import.
    """
    if job.kind != CopyKind.IMPORT:
        raise ControlError(f"{job} is not an import and finishes automatically.")
    controls.change_options(job, author, is_finishing=True)


def operator_advice(job: CopyJob) -> str:
    """Return the operator's next step for an import; "" if it is to wait."""
    if job.is_open and (loss := job_owners.bucket_gone_message(job)):
        return f"{loss} Cancel the import."
    is_waiting = job.state == JobState.RUNNING and job.phase == Phase.READY
    if is_waiting and not Options.from_json(job.options).is_finishing:
        missing = f" except {job.left} that cannot be copied" if job.left else ""
        return (
            f"All objects are here{missing}. Switch all clients to this region, then finish the "
            "import."
        )
    return ""


@dataclass(frozen=True, slots=True)
class _KeyPlan:
    """One key of the source, and the versions to be fetched, the oldest first."""

    newest: ListedVersion
    step: Step
    wanted: Sequence[ListedVersion]


def is_due(job: CopyJob) -> bool:
    """Return whether an import has work to do; it has none while it waits to be finished."""
    return job.phase != Phase.READY or Options.from_json(job.options).is_finishing


def run_import(turn: Turn[CopyJob]) -> None:
    """Continue an import until the turn ends.

    Raises:
        PeerError: The source fails or answers wrongly; the next turn retries.
        Rs3gwError: This region cannot store objects now.
    """
    job, link = turn.job, link_breakers.region_key(turn.job.region)
    region = ReplicationRegion.objects.filter(name=job.region).first()
    bucket = selectors.find_bucket(job.bucket)
    if region is None or bucket is None:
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
        return
    if link_breakers.send_permission(link) is Permission.WAIT:
        retry_at = link_breakers.next_try_at(link)
        turn.set_error(f"The link to {job.region} is not retried until {retry_at:%H:%M:%S} UTC.")
        return
    # The client library is large: only nodes that import load it.
    from replication.regions.importing.source_bucket import connect

    options = Options.from_json(job.options)
    walk = _ExactImportRun if options.is_exact else _ImportRun
    try:
        walk(turn, connect(region, options.source), bucket).run()
        link_breakers.record_outcome(link, Outcome.OK)
        turn.set_error("")
    except PeerError as error:
        link_breakers.record_outcome(link, link_breakers.classify_error(error), error.message)
        raise


class _ImportRun:
    """One turn of an import."""

    def __init__(self, turn: Turn[CopyJob], source: "Source", bucket: Bucket) -> None:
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
            keys, is_last = self._page()
            if self._job.phase == Phase.COUNT:
                self._count(keys)
            elif not self._copy(keys, is_last=is_last):
                return
            if is_last and not self._next_phase():
                return

    def _page(self) -> tuple[list[list[ListedVersion]], bool]:
        """Return the versions of each of the next keys, and whether those are the last keys."""
        if self._options.has_versions:
            return self._source.list_versions(self._job.cursor_key)
        page, is_last = self._source.list_page(self._job.cursor_key)
        return [[one] for one in page], is_last

    def _begin(self, phase: Phase) -> None:
        job = self._job
        job.phase, job.cursor_key = phase.value, ""
        job.done_objects = job.done_bytes = 0
        job.differing = job.repaired = job.left = 0
        job.causes, job.sample = {}, []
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
        if self._job.phase == Phase.LAST:
            self._turn.finish()
            return False
        if self._options.is_finishing:
            self._begin(Phase.LAST)
            return True
        self._job.phase = Phase.READY.value
        return False

    def _count(self, keys: Sequence[Sequence[ListedVersion]]) -> None:
        for versions in keys:
            self._job.total_objects += 1
            self._job.total_bytes += sum(one.size_bytes for one in versions)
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
            if not self._import_all(self._plan(chunk)):
                return False
            if self._job.phase == Phase.LAST:
                if not self._import_hidden(chunk):
                    return False
                is_end = is_last and chunk[-1] is keys[-1]
                self._check_deleted(before, "" if is_end else chunk[-1][-1].key, chunk)
                if self._turn.is_halted():
                    return False
            self._job.done_objects += len(chunk)
            self._job.done_bytes += sum(one.size_bytes for versions in chunk for one in versions)
            self._job.cursor_key = chunk[-1][-1].key
            self._turn.save()
        if not keys and is_last and self._job.phase == Phase.LAST:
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
        rows = ObjectVersion.objects.filter(bucket=self._bucket, key=key)
        return [headers.get("imported", {}) for headers in rows.values_list("headers", flat=True)]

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
            self._job.sent_objects += not cause
            if cause:
                self._note_difference(cause, key.newest.key)
            elif self._job.phase == Phase.LAST:
                self._job.repaired += 1
        return True

    def _import_hidden(self, keys: Sequence[Sequence[ListedVersion]]) -> bool:
        """Fetch the keys that the source hides behind these; return False if the job was halted."""
        return True

    def _note_difference(self, cause: str, key: str) -> None:
        # Count only keys that need an operator, not those that were changed here on purpose.
        self._job.left += cause not in (Step.WRITTEN_HERE, Step.DELETED_HERE, DELETED_AT_SOURCE)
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
            cause = _object_failure_cause(error)
            if cause is None:
                raise
            return 0, cause

    def _fetch(self, key: _KeyPlan) -> tuple[int, str]:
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
    """One turn of an exact import."""

    def _plan(self, keys: Sequence[Sequence[ListedVersion]]) -> list[_KeyPlan]:
        return [_KeyPlan(versions[-1], Step.FETCH, versions) for versions in keys]

    def _import_hidden(self, keys: Sequence[Sequence[ListedVersion]]) -> bool:
        hidden = self._hidden_keys([versions[-1].key for versions in keys])
        for chunk in self._chunks(hidden):
            if self._turn.is_halted() or not self._import_all(self._plan(chunk)):
                return False
        self._job.done_objects += len(hidden)
        self._job.done_bytes += sum(one.size_bytes for versions in hidden for one in versions)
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
        history = KeyHistory(self._source, self._bucket, key.newest.key, self._transfer)
        history.sync(key.wanted, with_attributes=self._job.phase == Phase.LAST)
        size_bytes = sum(one.size_bytes for one in history.fetched)
        entries = read_key_entries(self._bucket, key.newest.key)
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
                    KeyHistory(self._source, self._bucket, key, self._transfer).sync([])
                if deleted_at_source([], read_key_entries(self._bucket, key)):
                    self._note_difference(DELETED_AT_SOURCE, key)
            after = chunk[-1]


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
