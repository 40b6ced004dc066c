"""Looks at the backups between two runs, and when a catalog or the node that read them is lost."""

import logging
import shutil
from collections.abc import Iterable
from dataclasses import replace
from functools import lru_cache

from django.conf import settings

from cluster import selectors as cluster
from rs3gw.backup.core.backup_format import BackupError
from rs3gw.backup.packs import catalog_file
from rs3gw.backup.packs.inventory import Inventory
from rs3gw.backup.packs.pack_catalog import open_catalog
from rs3gw.backup.region import backup_sources, source_checks, trial_restore
from rs3gw.backup.region.contents import cache_files
from rs3gw.backup_status import node_backups
from rs3gw.backup_status.backup_registers import SCHEDULES, SOURCES
from rs3gw.backup_status.core.backup_health import BackupHealth
from rs3gw.backup_status.core.backup_plans import Source
from rs3gw.common import check_hours, clock, identity, path_checks, process_state
from rs3gw.common.errors import Rs3gwError, SealError
from rs3gw.common.named_locks import NamedLock

logger = logging.getLogger(__name__)
RETRY_SECONDS = 600
LOOK_SECONDS = 3600
# Longer than a day, so that a daily backup needs no second listing of its packs.
CHECK_SECONDS = 25 * 3600
# Each reader downloads the table of every pack, for which a provider may charge.
S3_STAND_INS_MAX = 2


def look_at_sources() -> bool:
    """Return False if it should be tried again after `RETRY_SECONDS`."""
    lock = catalog_lock()
    try:
        return lock.acquire() and _look_at_all()
    finally:
        lock.release()


def catalog_lock() -> NamedLock:
    """Whoever changes a catalog holds it: by a catalog, a backup decides which packs to delete."""
    return NamedLock("backup.lock", "scheduled")


def _look_at_all() -> bool:
    own, sources, now = identity.load().node_id, node_backups.sources(), clock.monotonic()
    up, members = {node.node_id for node in cluster.routable()}, node_backups.node_ids()
    served, has_all = {one.id for one in sources if one.node_id in up}, True
    working = [one for one in sources if one.node_id in up and not one.problem]
    makers = [one for one in working if not one.is_stand_in]
    for one in sources:
        is_deserted = one.id not in served and (one.serves_restore or one.node_id not in members)
        if one.node_id == own and one.is_stand_in and not _unknown_to(makers, one):
            backup_sources.offer(one, [])
            _stand_in.cache_clear()
        elif one.node_id == own and path_checks.exists(backup_sources.catalog_path(one)):
            if one in node_backups.unreachable_sources():
                _look(one.register_name, now // RETRY_SECONDS)
            elif check_hours.is_now() and not node_backups.is_region_backup_running():
                _look(one.register_name, now // LOOK_SECONDS)
        elif one.node_id == own or is_deserted:
            has_all &= _rebuild(replace(one, node_id=own), now // RETRY_SECONDS)
        elif one.node_id not in up or one in node_backups.unreachable_sources():
            wanted = _unknown_to(working, one).intersection(one.backups)
            if wanted and (not one.plan.is_s3 or own in sorted(up)[:S3_STAND_INS_MAX]):
                has_all &= _stand_in(one, wanted, now // RETRY_SECONDS)
    return has_all and all(one.node_id != own for one in node_backups.unreachable_sources())


def _unknown_to(others: Iterable[Source], source: Source) -> frozenset[str]:
    """Return the backups of a source that none of the others has looked at."""
    known = (one.name for other in others if other.id == source.id for one in other.all_verdicts)
    return frozenset(one.name for one in source.all_verdicts).difference(known)


def delete_leftovers() -> None:
    """Call this while no backup runs on this node."""
    scheduled = map(backup_sources.of, SCHEDULES.read_all().values())
    used = {one.id for one in (*node_backups.sources(), *scheduled)}
    for path in path_checks.matching(backup_sources.catalog_path("").parent):
        if path.stem not in used:
            path.unlink(missing_ok=True)
    for folder in path_checks.matching(settings.RS3GW_DATA_DIR, f"{trial_restore.FOLDER_PREFIX}*"):
        shutil.rmtree(folder, ignore_errors=True)
    cache_files.delete_unused()


@process_state.resettable
@lru_cache(maxsize=64)
def _look(register_name: str, _period: float) -> None:
    """List the backups; list their packs only if that shows a change, or once a day."""
    if (source := SOURCES.read(register_name)) is None:
        return
    there = {one.name for one in source.verdicts if one.health is not BackupHealth.MISSING}
    is_recent = 0 <= clock.now() - source.checked_at < CHECK_SECONDS and not source.problem
    try:
        store = backup_sources.open_store(source)
        if not is_recent or there != set(map(str, store.heads())):
            with open_catalog(backup_sources.catalog_path(source)) as catalog:
                source_checks.check(source, Inventory(store, catalog))
    except (BackupError, SealError) as error:
        backup_sources.record_problem(source, error.message)


@process_state.resettable
@lru_cache(maxsize=64)
def _rebuild(source: Source, _period: float) -> bool:
    path = backup_sources.catalog_path(source)
    try:
        store = backup_sources.open_store(source)
        # A folder of that name need not be the one that another node had.
        if not store.heads() and SOURCES.read(source.register_name) is None:
            return False
        with open_catalog(path.with_suffix(".new")) as catalog:
            source_checks.check(source, Inventory(store, catalog))
        catalog_file.delete(path)
        path.with_suffix(".new").replace(path)
    except Rs3gwError as error:
        logger.warning("this node cannot read the region's backups: %s", error.message)
        backup_sources.record_problem(source, error.message)
        return False
    return True


@process_state.resettable
@lru_cache(maxsize=64)
def _stand_in(source: Source, wanted: frozenset[str], _period: float) -> bool:
    """Offer the backups of a member that cannot read them now; return whether all are here.

    Those that are not here are not missing: this node may have another folder of that name.
    """
    own = replace(
        source,
        node_id=identity.load().node_id,
        backups=(),
        verdicts=(),
        checked_through="",
        problem="",
        is_stand_in=True,
    )
    try:
        store = backup_sources.open_store(own)
        found = wanted.intersection(map(str, store.heads()))
        if found:
            with open_catalog(backup_sources.catalog_path(own)) as catalog:
                source_checks.check(own, Inventory(store, catalog))
    except Rs3gwError as error:
        logger.info("this node cannot read the backups of %s: %s", source.node_id, error.message)
        return False
    return found == wanted
