"""Tells the region which node can read which backups. A folder may be on one node only."""

import hashlib
from collections.abc import Collection, Sequence
from dataclasses import replace
from functools import lru_cache
from pathlib import Path

from django.conf import settings

from replication.log.writes.register_writes import write_register
from rs3gw.backup import scheduling
from rs3gw.backup.packs.pack_store import Store, key_id
from rs3gw.backup_status import node_backups
from rs3gw.backup_status.backup_registers import SOURCES
from rs3gw.backup_status.core.backup_health import BackupHealth, Verdict
from rs3gw.backup_status.core.backup_plans import Plan, Schedule, Source
from rs3gw.common import identity, process_state
from rs3gw.people import current_login

BACKUPS_OFFERED_MAX = 1000


def of(schedule: Schedule) -> Source:
    key = key_id(scheduling.secrets_of(schedule).key, schedule.id)
    return Source(
        id=source_id(schedule, schedule.id, key),
        node_id=identity.load().node_id,
        schedule_id=schedule.id,
        plan=schedule.plan,
        backup_secrets=schedule.backup_secrets,
    )


def source_id(plan: Plan, schedule_id: str, key: str) -> str:
    place = hashlib.sha256(f"{plan.endpoint} {plan.destination} {key}".encode())
    return f"{schedule_id}-{place.hexdigest()[:16]}"


def catalog_path(source: Source | str) -> Path:
    name = source if isinstance(source, str) else source.id
    return Path(settings.RS3GW_DATA_DIR, "backup-catalogs", f"{name}.sqlite3")


def earlier(schedule: Schedule) -> list[Source]:
    """Return this node's sources with the schedule's earlier keys and destinations."""
    current, found = of(schedule), {}
    for one in _of_schedule(schedule.id):
        if one.id != current.id and one.is_at(schedule):
            # The destination may have a new access key.
            found[one.id] = moved(one, current)
        elif one.id != current.id and one.node_id == current.node_id:
            found[one.id] = one
    return list(found.values())


def moved(source: Source, beside: Source) -> Source:
    """Return a source with the backup key of one, and the node and the destination of another."""
    own = replace(scheduling.secrets_of(beside), key=scheduling.secrets_of(source).key)
    name = source_id(beside.plan, source.schedule_id, key_id(own.key, source.schedule_id))
    return replace(beside, id=name, backup_secrets=own.sealed())


def with_last_findings(source: Source) -> Source:
    stored = SOURCES.read(source.register_name)
    if stored is None:
        return source
    return replace(stored, plan=source.plan, backup_secrets=source.backup_secrets)


def offer(source: Source, verdicts: Sequence[Verdict]) -> None:
    """Publish a source with its backups; without any, it is removed."""
    known = _of_schedule(source.schedule_id)
    accepted = {one.loss for other in known for one in other.verdicts if one.is_accepted}
    verdicts = [replace(one, is_accepted=True) if one.loss in accepted else one for one in verdicts]
    # Of very many, the damaged ones and the newest are listed.
    verdicts.sort(key=lambda one: (not one.health.is_as_written, one.name))
    verdicts = sorted(verdicts[-BACKUPS_OFFERED_MAX:], key=lambda one: one.name)
    source = replace(
        source,
        verdicts=tuple(verdicts),
        backups=tuple(one.name for one in verdicts if one.health.can_be_opened),
        serves_restore=any(one.serves_restore for one in (source, *known)),
    )
    if (wanted := source if verdicts else None) != SOURCES.read(source.register_name):
        write_register(SOURCES, source.register_name, wanted)


def record_problem(source: Source, problem: str) -> None:
    if stored := SOURCES.read(source.register_name):
        offer(replace(stored, problem=problem), stored.all_verdicts)


def withdraw(schedule: Schedule, deleted: Collection[str]) -> None:
    """Take expired backups off the lists of all nodes, so that none reports them as lost."""
    for source in _of_schedule(schedule.id):
        # A former destination may still have a copy, unless its folder was moved here.
        may_have_copy = not source.is_at(schedule) and not source.problem
        left = [
            one
            for one in source.all_verdicts
            if one.name not in deleted or (may_have_copy and one.health.can_be_opened)
        ]
        if len(left) < len(source.all_verdicts):
            offer(source, left)


def accept_losses() -> None:
    """Forget the backups that are gone, and end the condition about the damaged ones."""
    current_login.require_own_person("change backups")
    for source in SOURCES.read_all().values():
        left = [
            one if one.health.is_as_written else replace(one, is_accepted=True)
            for one in source.all_verdicts
            if one.health is not BackupHealth.MISSING
        ]
        offer(source, [] if may_be_given_up(source) else left)


def may_be_given_up(source: Source) -> bool:
    """Return whether its destination was cleared, or its node has left the region."""
    is_cleared = bool(source.problem) and source not in node_backups.unreachable_sources()
    is_deserted = source.node_id not in node_backups.node_ids()
    # A restored region may still have to fetch objects from there.
    is_needed = source.serves_restore and not node_backups.is_region_backed_up()
    return (is_cleared or is_deserted) and not is_needed


def _of_schedule(schedule_id: str) -> list[Source]:
    return [one for one in SOURCES.read_all().values() if one.schedule_id == schedule_id]


@process_state.resettable
@lru_cache(maxsize=16)
def open_store(source: Source) -> Store:
    own = scheduling.secrets_of(source)
    destination = scheduling.destination_of(
        source.plan,
        own.secret_key,
        patience_seconds=0,
        also_allowed=scheduling.ALLOWED_IN_COMMANDS if source.serves_restore else (),
    )
    return Store(destination, own.key, source.schedule_id)
