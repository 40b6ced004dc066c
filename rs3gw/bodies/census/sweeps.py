"""Finds the bodies that a change of the map, of a member or of a disk concerns. No file is read."""

import itertools
import zlib
from collections.abc import Callable

from django.conf import settings

from cluster.core.placement import SHARDS, shard_of
from replication.models import BodySweep, HealingItem, RegionBody
from rs3gw.bodies import body_queue
from rs3gw.bodies.body_queue import NO_JOB
from rs3gw.bodies.census import member_tables, recording
from rs3gw.bodies.census.body_states import View
from rs3gw.bodies.census.member_tables import DISK_PREFIX, FAILED, INDEX
from rs3gw.bodies.core.body_facts import MemberState, Place, Step
from rs3gw.common import clock, database
from rs3gw.storage.disks import body_locations
from rs3gw.storage.models import BodyLocation

# The shards whose holders have changed.
MAP = "map"
# The bodies that are not exactly on their holders.
UNSETTLED = "unsettled"
# Those of them that have too few or too many copies.
SHORT_OR_SPARE = "short or spare"
# All bodies, like `INDEX`; each disk is asked for its files.
AUDIT = "audit"
# This node's files, which are sent to the nodes that stay.
LEAVE = "leave"

PAGE_ROWS = 2000
# On nearly full disks the room changes all the time. A sweep for that alone waits so long for each
# full page of the last one.
PAGE_PAUSE_SECONDS = 30.0
_REQUESTS = {AUDIT: Step.STAT, LEAVE: Step.SEND}
_TABLES = (
    *(f"storage_{name}" for name in ("objectversion", "partreference", "uploadpart")),
    *("storage_inlinebody", "storage_bodylocation", "replication_regionbody"),
)
_NAMES = (
    "SELECT DISTINCT sha256 FROM {table} WHERE sha256 > %s AND NOT (sha256 = '') "
    "ORDER BY sha256 LIMIT %s"
)
_IN_SHARD = (
    "SELECT sha256 FROM replication_regionbody WHERE sha256 > %s AND sha256 <= %s "
    "ORDER BY sha256 LIMIT %s"
)


def start(name: str, job: int = NO_JOB, **fields: object) -> None:
    """Start a sweep from its beginning; hold the census's lock."""
    fields = {"is_open": True, "cursor": "", "job": job, **fields}
    BodySweep.objects.update_or_create(name=name, defaults=fields)


def start_for_map(view: View, job_for: Callable[[float, list[str]], int]) -> None:
    """Sweep the shards with new holders.

    Args:
        job_for: Gets their share of all shards, and the members that were given up just now.
    """
    basis = f"{view.region.factor} {view.plan.key()}"
    if any(name == MAP and swept == basis for name, swept, _, _ in member_tables.all_sweeps()):
        return
    sums = [zlib.crc32(_layout_of(f"{shard:03x}", view).encode()) for shard in range(SHARDS)]
    last = BodySweep.objects.filter(name=MAP).first() or BodySweep(notes={"sums": sums})
    changed = {shard for shard in range(SHARDS) if sums[shard] != last.notes["sums"][shard]}
    left = sorted(changed.union(last.notes.get("left", ())))
    given_up = sorted(set(view.plan.given_up).difference(last.notes.get("given_up", ())))
    job = job_for(len(changed) / SHARDS, given_up) if changed else last.job
    start(MAP, job, basis=basis, notes={"sums": sums, "left": left, "given_up": view.plan.given_up})


def _layout_of(prefix: str, view: View) -> str:
    holders, plan = view.plan.holders(prefix, view.region.factor), view.plan.protection
    text = " ".join(sorted(holders))
    if plan is None:
        return text
    # Their order and their disks decide who keeps the further copies.
    disks = [(node, min(plan.copies, plan.working_disks.get(node, 0))) for node in holders]
    return f"{text} {plan.form} {plan.slots(prefix)} {disks if len(disks) < plan.copies else ''}"


def start_due(view: View) -> bool:
    """Start the sweeps for changed disks and members; return whether the members have changed."""
    rows = {name: (basis, is_open, job) for name, basis, is_open, job in member_tables.all_sweeps()}
    for disk, place in view.places.items():
        basis = {Place.DISK: "", Place.DRAINING_DISK: "draining"}.get(place, FAILED)
        sharers = sorted(one for one, n in view.devices.items() if n == view.devices.get(disk))
        if view.region.copies and place is Place.DISK and len(sharers) > 1:
            # Pieces of one body may have come onto one file system.
            basis = " ".join(sharers)
        job = max((pk for (_, of), pk in view.jobs.items() if of == disk), default=NO_JOB)
        last_basis, _, last_job = rows.get(DISK_PREFIX + disk, ("", False, NO_JOB))
        if basis != last_basis or (basis and job not in (NO_JOB, last_job)):
            start(DISK_PREFIX + disk, job if basis else NO_JOB, basis=basis)
    members, own = sorted(view.region.members.items()), view.region.members[view.region.own]
    leaving = [name for name, one in members if one.is_leaving and one.is_up]
    rooms = [_coarse(one.room.certain_bytes, 1) for _, one in members]
    if view.region.copies:
        all_rooms = [*(one.room for _, one in members), *view.region.devices.values()]
        rooms += (_coarse(n, 1) for one in all_rooms for n in (one.coding_bytes, one.rebuild_bytes))
    own_room = _coarse(own.room.free_bytes, 3), _coarse(own.room.rebuild_bytes, 3)
    bases = {
        UNSETTLED: ((view.plan.key(), leaving, _flags(own)), _coarse(own.room.certain_bytes, 1)),
        SHORT_OR_SPARE: ([(name, _flags(one)) for name, one in members], (rooms, own_room)),
    }
    return any([_restart_if_changed(name, *bases[name], rows.get(name)) for name in bases])  # noqa: C419  (both must run)


def _restart_if_changed(
    name: str, states: object, room: object, last: tuple[str, bool, int] | None
) -> bool:
    """Return whether the sweep has started for new states. A running one ends first."""
    last_basis, is_open, _ = last or ("", False, NO_JOB)
    head = f"{states!r}|"
    if last_basis == f"{head}{room}":
        return False
    is_urgent = not last_basis.startswith(head)
    if not is_open and (is_urgent or _has_rested(name)):
        start(name, basis=f"{head}{room}", notes={"began": clock.now()})
        return is_urgent
    # It is repeated even if things change back meanwhile.
    if last_basis != (waiting := "|" if is_urgent else head):
        BodySweep.objects.filter(name=name).update(basis=waiting)
    return False


def _has_rested(name: str) -> bool:
    last = BodySweep.objects.get(name=name).notes
    pause_seconds = last.get("pages", 0) * PAGE_PAUSE_SECONDS
    return bool(abs(clock.now() - last.get("began", 0)) >= pause_seconds)


def is_any_waiting() -> bool:
    return any(
        is_open or basis.endswith("|")
        for name, basis, is_open, _ in member_tables.all_sweeps()
        if name not in _REQUESTS
    )


def _flags(member: MemberState) -> tuple[bool, ...]:
    has_ample_room = member.room.certain_bytes > settings.RS3GW_OBJECT_SIZE_MAX_BYTES
    return (
        member.is_up,
        member.is_known,
        member.is_leaving,
        member.is_under_maintenance,
        has_ample_room,
    )


def _coarse(room_bytes: int, bits: int) -> int:
    """Keep the first bits of some room; beyond the largest body, it makes no difference."""
    capped = min(room_bytes, 2 * int(settings.RS3GW_OBJECT_SIZE_MAX_BYTES))
    rest = max(0, capped.bit_length() - bits)
    return capped >> rest << rest


def advance(view: View) -> bool:
    """Look at the next bodies of each open sweep; return whether there was any to advance.

    Those that keep the count right go on while their job is paused.
    """
    has_advanced = False
    for name, _, is_open, job in member_tables.all_sweeps():
        if is_open and not _must_wait(name, job):
            sweep = BodySweep.objects.get(name=name)
            names = _next_names(sweep)
            recording.count_and_queue(
                dict.fromkeys(names, job), view, requested=_REQUESTS.get(name)
            )
            sweep.is_open, sweep.cursor = len(names) >= PAGE_ROWS, names[-1] if names else ""
            sweep.notes["pages"] = sweep.notes.get("pages", 0) + sweep.is_open
            sweep.save()
            has_advanced = True
    return has_advanced


def _must_wait(name: str, job: int) -> bool:
    if name in (INDEX, *_REQUESTS) and not body_locations.is_whole():
        return True
    if name not in _REQUESTS:
        return False
    queued = HealingItem.objects.filter(job=job, attempts=0).order_by()
    return job not in body_queue.running_jobs() or queued[10 * PAGE_ROWS :].exists()


def _next_names(sweep: BodySweep) -> list[str]:
    if sweep.name == MAP:
        return _next_in_shards(sweep)
    if sweep.name in (INDEX, AUDIT):
        return names_after(sweep.cursor, PAGE_ROWS)
    rows = {
        UNSETTLED: RegionBody.objects.filter(is_settled=False),
        SHORT_OR_SPARE: RegionBody.objects.filter(has_right_count=False),
        LEAVE: BodyLocation.objects.all(),
    }.get(sweep.name, BodyLocation.objects.filter(disk=sweep.name.removeprefix(DISK_PREFIX)))
    following = rows.filter(sha256__gt=sweep.cursor).order_by("sha256")
    return list(following.values_list("sha256", flat=True)[:PAGE_ROWS])


def names_after(name: str, limit: int) -> list[str]:
    """Return the next hashes that the index, this node's table or the census has."""
    pages = (database.fetch_all(_NAMES.format(table=table), (name, limit)) for table in _TABLES)
    found = {row[0] for row in itertools.chain(*pages)}
    return sorted(one for one in found if isinstance(one, str) and one.isascii())[:limit]


def _next_in_shards(sweep: BodySweep) -> list[str]:
    names: list[str] = []
    for shard in sweep.notes["left"]:
        prefix = f"{shard:03x}"
        bounds = max(prefix, sweep.cursor), prefix.ljust(64, "f"), PAGE_ROWS - len(names)
        names += [row[0] for row in database.fetch_all(_IN_SHARD, bounds)]
        if len(names) == PAGE_ROWS:
            break
    first = shard_of(names[-1]) if len(names) == PAGE_ROWS else SHARDS
    sweep.notes["left"] = [shard for shard in sweep.notes["left"] if shard >= first]
    return names
