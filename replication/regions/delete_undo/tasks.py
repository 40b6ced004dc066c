"""The background task that counts, undoes and releases waves of deletes, on one node."""

from collections.abc import Callable
from dataclasses import replace
from functools import partial

from django.db.models import Min

from replication.log.status import member_progress
from replication.regions.copying import job_scheduler
from replication.regions.delete_undo import undoing, wave_counts
from replication.regions.gate import deleted_buckets
from replication.regions.kept_deletes import kept_versions, wave_registers
from replication.regions.kept_deletes.core.waves import Action, Wave
from rs3gw.common import clock, process_state, stopping
from rs3gw.common.background_tasks import next_run
from rs3gw.common.background_tasks.declarations import Every, background_task
from rs3gw.common.background_tasks.next_run import IDLE, NextRun
from rs3gw.common.background_tasks.steps import run_steps
from rs3gw.common.prepared_query import prepared_exists

TURN_SECONDS = 5.0
# A large wave is counted less often: after one second for so many deletes.
COUNTED_PER_SECOND = 20_000
SMALL_WAVE = 2 * COUNTED_PER_SECOND
# When each wave last had a turn, and when it was last counted.
_turns: dict[str, float] = process_state.resettable({})
_counts: dict[str, float] = process_state.resettable({})
_has_waves = prepared_exists(wave_registers.rows())


@background_task(
    "replication.tasks.work_on_kept_deletes",
    Every(2.0, "work-on-kept-deletes"),
    hangs_after_seconds=3600,
)
def work_on_kept_deletes(**_: object) -> NextRun:
    """Count what a mirror's deletes have removed, bring it back on request, and release it."""
    deleted = deleted_buckets.waiting_names()
    if not deleted and not _has_waves():
        return IDLE
    is_active = member_progress.is_active_member()
    if not is_active or not job_scheduler.is_assigned_to_this_node("kept-deletes"):
        return IDLE
    pauses = {name: deleted_buckets.pause_seconds(name) for name in deleted}
    due = (name for name in deleted if not pauses[name])
    run_steps(*(partial(deleted_buckets.remove_copy, name) for name in due), _give_turns)
    for_waves = next_run.at(wave_registers.rows().aggregate(first=Min("work_due"))["first"])
    return NextRun(min([for_waves.idle_seconds, *filter(None, pauses.values())]))


def _give_turns() -> None:
    ends_at = clock.monotonic() + TURN_SECONDS

    def is_over() -> bool:
        return clock.monotonic() > ends_at or stopping.is_stopping()

    due = wave_registers.rows().filter(work_due__lte=clock.utcnow())
    names = sorted(due.values_list("name", flat=True), key=lambda one: _turns.get(one, 0.0))
    for times in (_turns, _counts):
        for name in times.keys() - set(names):
            del times[name]
    run_steps(*(partial(_take_turn, name, is_over) for name in names))


def _take_turn(name: str, is_over: Callable[[], bool]) -> None:
    wave = None if is_over() else wave_registers.read(name)
    if wave is None:
        return
    _turns[name] = clock.monotonic()
    if wave.needs_count and _may_count(wave):
        wave = replace(wave, tally=wave_counts.recount(wave))
        _counts[name] = clock.monotonic()
    if wave.has_work and wave.action == Action.UNDO:
        undoing.take_turn(wave, is_over)
    elif wave.has_work:
        _release(wave, is_over)
    elif not wave.needs_count and wave.due_ms is not None and wave.due_ms <= clock.now_ms():
        _expire(wave, is_over)


def _may_count(wave: Wave) -> bool:
    if wave.tally.deletes < SMALL_WAVE or wave.name not in _counts:
        return True
    return clock.monotonic() - _counts[wave.name] > wave.tally.deletes / COUNTED_PER_SECOND


def _expire(wave: Wave, is_over: Callable[[], bool]) -> None:
    if wave.progress.is_emptied:
        wave_registers.forget(wave.name)
        return
    # A node that was cut off may have added to it since it was counted.
    if wave.is_open and kept_versions.of_wave(wave.name).count() > wave.tally.deletes:
        wave = replace(wave, tally=wave_counts.recount(wave))
    if not wave.needs_person:
        _release(wave, is_over)


def _release(wave: Wave, is_over: Callable[[], bool]) -> None:
    kept = kept_versions.of_wave(wave.name)
    if wave.answer and wave.has_work:
        # What the person could not see yet stays for its time.
        kept = kept.filter(hlc__lte=wave.answer.through_hlc)
    while not kept_versions.drop_page(kept):
        if is_over():
            return
    progress = replace(wave.progress, finished_ms=clock.now_ms(), is_emptied=not wave.has_work)
    wave_registers.save(wave.name, progress)
