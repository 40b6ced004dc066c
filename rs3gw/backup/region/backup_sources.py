"""Tells the region which node can read which backups. A folder may be on one node only."""

import hashlib
from collections.abc import Sequence
from dataclasses import replace
from functools import lru_cache
from pathlib import Path

from django.conf import settings

from replication.log.writes.register_writes import write_register
from rs3gw.backup import scheduling
from rs3gw.backup.core.region_format import HeadName
from rs3gw.backup.packs.pack_store import Store, key_id
from rs3gw.backup_status.backup_registers import SOURCES
from rs3gw.backup_status.core.backup_plans import Plan, Schedule, Source
from rs3gw.common import identity, process_state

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


def offer(source: Source, backups: Sequence[HeadName], *, is_complete: bool = False) -> None:
    """Publish a source. One with a complete backup replaces its schedule's earlier places."""
    known = {
        n: one for n, one in SOURCES.read_all().items() if one.schedule_id == source.schedule_id
    }
    source = replace(
        source,
        backups=tuple(map(str, backups[-BACKUPS_OFFERED_MAX:])),
        serves_restore=any(one.serves_restore for one in (source, *known.values())),
    )
    if source != known.get(source.register_name):
        write_register(SOURCES, source.register_name, source)
    for name, earlier in known.items():
        if is_complete and earlier.id != source.id:
            write_register(SOURCES, name, None)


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
