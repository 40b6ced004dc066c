"""Brings a lost region back as one node, which others can then join."""

from contextlib import suppress
from dataclasses import replace

from django.conf import settings
from django.db import connection

from cluster import selectors as cluster
from cluster.core.node import Lifecycle
from cluster.core.removed_nodes import BY_RESTORE
from cluster.models import Node, SeedContact
from cluster.services import removal
from replication.log.writes.register_writes import write_register
from rs3gw.backup import scheduling, services
from rs3gw.backup.core.backup_format import BackupError
from rs3gw.backup.packs.inventory import Inventory
from rs3gw.backup.packs.pack_catalog import open_catalog
from rs3gw.backup.packs.pack_store import Store
from rs3gw.backup.region import backup_sources, file_merging, source_checks
from rs3gw.backup.region.finding import Found, Location
from rs3gw.backup.region.stored_backup import RegionBackup
from rs3gw.backup_status.backup_registers import SCHEDULES, SOURCES
from rs3gw.backup_status.core.backup_plans import Source
from rs3gw.common import identity, node_confirmation
from rs3gw.common.environment import join_grant


def restore(
    location: Location,
    found: Found,
    *,
    is_replacing: bool,
    allows_damage: bool,
    trial_rows: int = 0,
) -> tuple[services.Summary, list[str]]:
    """Return the summary of the backup, and lines about objects that are not as they were.

    Args:
        trial_rows: Restore only about so many versions, for a node that is thrown away.
    """
    if found.of_region and not found.manifest["has_bodies"]:
        raise BackupError("This is the index on a node's disks. Use `rs3gw setup --recover`.")
    if not is_replacing:
        require_unused_database()
    if backup := found.of_region:
        source_id = backup_sources.source_id(
            location.plan, backup.name.schedule_id, backup.name.key_id
        )
        path = backup_sources.catalog_path(source_id)
        if trial_rows:
            backup.keep_sample(trial_rows)
        backup.restore(path, is_replacing=is_replacing, allows_damage=allows_damage)
        former = list(SOURCES.read_all().values())
        _start_alone(location, found)
        if not trial_rows:
            _read_bodies_from(location, backup, source_id, former)
        return services.Summary.of(found.manifest, backup.head.totals), []
    with location.open(found.file) as file:
        summary = services.restore(file, location.key, is_replacing=is_replacing)
    _start_alone(location, found)
    return summary, file_merging.add_bodies_of_other_nodes(location, found)


def require_unused_database() -> None:
    """A PostgreSQL database outlives the data directory, and may be newer than the backup."""
    is_outside = connection.vendor != "sqlite"
    has_tables = is_outside and Node._meta.db_table in connection.introspection.table_names()
    if has_tables and Node.objects.exists():
        raise BackupError(
            f"The database {connection.settings_dict['NAME']} has the data of a node, which the "
            "restore would replace. Give RS3GW_DATABASE_URL an empty database."
        )


def _start_alone(location: Location, found: Found) -> None:
    remove_former_members()
    for name in SOURCES.read_all():
        write_register(SOURCES, name, None)
    own, file = identity.load().node_id, f"{location.plan.address}/{found.file}"
    for name, schedule in SCHEDULES.read_all().items():
        has_made_it = found.of_region and found.of_region.name.schedule_id == schedule.id
        origin = file if has_made_it else ""
        write_register(SCHEDULES, name, replace(schedule, node_id=own, restored_from=origin))


def remove_former_members() -> None:
    """A former member that comes back is then refused, like any removed node."""
    cluster.invalidate_cache()
    others = list(Node.objects.filter(is_self=False).exclude(state=Lifecycle.LEFT))
    if mark := node_confirmation.unconfirmed_mark():
        node_confirmation.save(replace(mark, former_members=[row.address for row in others]))
    for row in others:
        removal.remove(row, removed_by=BY_RESTORE, is_forced=True)
    removal.remove_original()
    Node.objects.filter(is_self=False).update(was_counted=False)
    SeedContact.objects.all().delete()
    if grant := join_grant.load(settings.RS3GW_DATA_DIR):
        join_grant.save(settings.RS3GW_DATA_DIR, replace(grant, seed_nodes=()))
    cluster.invalidate_cache()


def _read_bodies_from(
    location: Location, backup: RegionBackup, source_id: str, former: list[Source]
) -> None:
    source = Source(
        id=source_id,
        node_id=identity.load().node_id,
        schedule_id=backup.name.schedule_id,
        plan=location.plan,
        backup_secrets=scheduling.Secrets(location.key.secret, location.secret_key).sealed(),
        serves_restore=True,
    )
    for one in former:
        if one.schedule_id != source.schedule_id:
            # The confirmed node looks what is there by now.
            unchecked = replace(one, node_id=source.node_id, backups=(), verdicts=(), problem="")
            write_register(SOURCES, unchecked.register_name, unchecked)
    # The backup has the earlier keys of its schedule, and so opens their backups too.
    earlier = [
        backup_sources.moved(one, source) for one in former if one.schedule_id == source.schedule_id
    ]
    for one in {one.id: one for one in (*earlier, source)}.values():
        store = Store(location.destination, scheduling.secrets_of(one).key, one.schedule_id)
        # It may be behind a delete marker.
        expected = replace(one, backups=(str(backup.name),) if one is source else ())
        backup_sources.offer(expected, expected.all_verdicts)
        # The node serves without this check, and makes it again once it is confirmed.
        with suppress(BackupError), open_catalog(backup_sources.catalog_path(one)) as catalog:
            source_checks.check(expected, Inventory(store, catalog))
