"""Stores waves on all nodes of this region, and shows each as a `DeleteHold` without a node."""

import hashlib
from collections.abc import Mapping
from dataclasses import replace
from typing import TypedDict

from django.conf import settings
from django.db.models import QuerySet, Sum

from replication.log import registers
from replication.log.writes.register_writes import (
    write_register,
    write_registers,
)
from replication.models import DeleteHold, HoldState
from replication.regions.kept_deletes.core import waves
from replication.regions.kept_deletes.core.waves import (
    Action,
    Answer,
    Arrivals,
    DeletedBucket,
    Progress,
    Tally,
    Wave,
)
from rs3gw.common import clock
from rs3gw.storage.models import Bucket

SCOPE = "delete-wave"
EARLIER_MAX = 50
_PARTS: Mapping[type, str] = {
    Arrivals: "arrivals",
    Tally: "tally",
    DeletedBucket: "deletion",
    Answer: "answer",
    Progress: "progress",
}


class AnyPart(TypedDict):
    """The end of a register's name says which of the `_PARTS` it has."""


def rows() -> QuerySet[DeleteHold]:
    return DeleteHold.objects.filter(node_id="")


def kept_bytes() -> int:
    return int(rows().aggregate(total=Sum("kept_bytes"))["total"] or 0)


def _register[Part: (Arrivals, Tally, DeletedBucket, Answer, Progress)](
    shape: type[Part], wave: str
) -> tuple[registers.Kind[Part], str]:
    return registers.Kind(SCOPE, shape), f"{wave}/{_PARTS[shape]}"


def _read_part[Part: (Arrivals, Tally, DeletedBucket, Answer, Progress)](
    shape: type[Part], wave: str
) -> Part | None:
    kind, name = _register(shape, wave)
    return kind.read(name)


def read(name: str) -> Wave | None:
    arrivals = _read_part(Arrivals, name)
    if arrivals is None:
        return None
    answer, progress = _read_part(Answer, name), _read_part(Progress, name) or Progress()
    if answer and progress.answer_ms != answer.at_ms:
        progress = Progress(answer_ms=answer.at_ms)
    return Wave(
        name=name,
        arrivals=arrivals,
        tally=_read_part(Tally, name) or Tally(),
        deletion=_read_part(DeletedBucket, name),
        answer=answer,
        progress=progress,
    )


def save[Part: (Arrivals, Tally, DeletedBucket, Answer, Progress)](
    name: str, part: Part, *, author: str = "mirror"
) -> None:
    if _read_part(type(part), name) != part:
        write_register(*_register(type(part), name), part, author=author)


def forget(name: str) -> None:
    names = [f"{name}/{part}" for part in _PARTS.values()]
    stored = WAVE_PARTS.current(name__in=names, is_deleted=False)
    write_registers(WAVE_PARTS, {one.name: None for one in stored})


def record_arrival(bucket: Bucket, incarnation: str, region: str, *, pause_ms: int | None) -> Wave:
    """Return the wave for deletes that arrive now; without `pause_ms`, that of today continues.

    Waves are numbered, so that two nodes which begin one at the same time begin the same.
    """
    digest = hashlib.sha256(f"{incarnation} {bucket.owner} {region}".encode()).hexdigest()
    series, now_ms = f"{bucket.name}:{digest[:8]}:", clock.now_ms()
    known = rows().filter(bucket=bucket.name, name__startswith=series)
    last = known.values_list("name", flat=True).first()
    number = int(last.removeprefix(series)) if last else 1
    while wave := read(f"{series}{number}"):
        continues = wave.continues_at(now_ms, waves.DAY_MS if pause_ms is None else pause_ms)
        if continues and wave.arrivals.owner == bucket.owner:
            if now_ms - wave.arrivals.last_ms > min(waves.REFRESH_MS, (pause_ms or 0) // 4):
                save(wave.name, replace(wave.arrivals, last_ms=now_ms))
            return wave
        number += 1
    arrivals = Arrivals(
        bucket=bucket.name,
        owner=bucket.owner,
        region=region,
        began_ms=now_ms,
        last_ms=now_ms,
        keep_ms=round(settings.RS3GW_DELETE_UNDO_PERIOD_SECONDS * 1000),
    )
    save(f"{series}{number}", arrivals)
    return Wave(name=f"{series}{number}", arrivals=arrivals)


def earlier_waves(wave: Wave) -> list[Wave]:
    """Return the largest and the oldest other waves of a bucket's name and owner."""
    names = rows().filter(bucket=wave.arrivals.bucket).values_list("name", flat=True)
    chosen = {*names.order_by("-held")[:EARLIER_MAX], *names.order_by("held_since")[:1]}
    found = filter(None, map(read, chosen - {wave.name}))
    return [one for one in found if one.arrivals.owner == wave.arrivals.owner]


def deletion_of(wave: Wave) -> DeletedBucket | None:
    """Return the deletion of a wave's bucket, which may be part of a later wave."""
    series = f"{wave.name.rpartition(':')[0]}:"
    found = rows().filter(bucket=wave.arrivals.bucket, name__startswith=series)
    row = found.filter(is_bucket_deleted=True).first()
    last = read(row.name) if row else None
    return last.deletion if last else None


def _state(wave: Wave) -> HoldState:
    if not wave.tally.deletes and not wave.deletion:
        return HoldState.COUNTING
    if wave.is_released:
        return HoldState.RELEASED
    if wave.needs_person:
        return HoldState.HELD
    if wave.action == Action.UNDO:
        return HoldState.UNDOING if wave.has_work else HoldState.REJECTED
    return HoldState.KEPT


def _update_row(name: str) -> None:
    wave = read(name)
    if wave is None:
        rows().filter(name=name).delete()
        return
    until_ms = None if wave.is_released else wave.kept_until_ms
    values = {
        "region": wave.arrivals.region,
        "bucket": wave.arrivals.bucket,
        "state": _state(wave),
        "held": wave.tally.deletes,
        "sample": list(wave.tally.sample),
        "held_since": clock.from_ms(wave.arrivals.began_ms),
        "decision": wave.action,
        "decided_by": wave.answer.author if wave.answer else "",
        "decided_at": clock.from_ms(wave.answer.at_ms) if wave.answer else None,
        "kept_bytes": 0 if wave.is_released else wave.tally.size_bytes,
        "kept_until": clock.from_ms(until_ms) if until_ms else None,
        "is_bucket_deleted": wave.deletion is not None,
        "undone": wave.progress.done,
        "problem": wave.progress.problem,
        "work_due": None if wave.due_ms is None else clock.from_ms(wave.due_ms),
    }
    DeleteHold.objects.update_or_create(name=name, defaults=values)


WAVE_PARTS = registers.Kind(
    SCOPE, AnyPart, apply=lambda name, _: _update_row(name.rpartition("/")[0])
)
