"""Keeps the backups readable when a catalog, or the node that was restored from them, is lost."""

import logging
import shutil
from dataclasses import replace
from functools import lru_cache

from django.conf import settings

from cluster import selectors as cluster
from rs3gw.backup.packs.pack_catalog import open_catalog
from rs3gw.backup.region import backup_sources, trial_restore
from rs3gw.backup_status import node_backups
from rs3gw.backup_status.backup_registers import SCHEDULES
from rs3gw.backup_status.core.backup_plans import Source
from rs3gw.common import clock, identity, process_state
from rs3gw.common.errors import Rs3gwError

logger = logging.getLogger(__name__)
RETRY_SECONDS = 600


def rebuild_catalogs() -> bool:
    """Return whether this node has all that it should have."""
    own, sources = identity.load().node_id, node_backups.sources()
    up = {node.node_id for node in cluster.routable()}
    served = {one.id for one in sources if one.node_id in up}
    lost = [s for s in sources if s.node_id == own and not backup_sources.catalog_path(s).exists()]
    deserted = [one for one in sources if one.serves_restore and one.id not in served]
    period = clock.monotonic() // RETRY_SECONDS
    results = [_rebuild(replace(one, node_id=own), period) for one in (*lost, *deserted)]
    return all(results)


def delete_leftovers() -> None:
    """Call this while no backup runs on this node."""
    scheduled = map(backup_sources.of, SCHEDULES.read_all().values())
    used = {one.id for one in (*node_backups.sources(), *scheduled)}
    for path in backup_sources.catalog_path("").parent.glob("*"):
        if path.stem not in used:
            path.unlink(missing_ok=True)
    for folder in settings.RS3GW_DATA_DIR.glob(f"{trial_restore.FOLDER_PREFIX}*"):
        shutil.rmtree(folder, ignore_errors=True)


@process_state.resettable
@lru_cache(maxsize=64)
def _rebuild(source: Source, _period: float) -> bool:
    path = backup_sources.catalog_path(source)
    try:
        store = backup_sources.open_store(source)
        # A folder of that name need not be the same one.
        if heads := store.heads():
            with open_catalog(path.with_suffix(".new")) as catalog:
                catalog.update(store, store.files())
            path.with_suffix(".new").replace(path)
            backup_sources.offer(source, heads)
    except Rs3gwError as error:
        logger.warning("this node cannot read the region's backups: %s", error.message)
        return False
    return bool(heads)
