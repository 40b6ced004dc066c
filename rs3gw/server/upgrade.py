"""Checks what an upgrade to this release would change, and whether it is safe now.

Nothing is changed. The node may run meanwhile, and its tables may be older than the models here.
"""

import shutil
from collections.abc import Iterator
from pathlib import Path

from django.conf import settings
from django.core.checks import run_checks
from django.db import DatabaseError, connection
from django.db.migrations import Migration
from django.db.migrations.operations import RunPython
from django.db.migrations.operations.base import Operation
from django.db.migrations.recorder import MigrationRecorder

from cluster import selectors
from cluster.core.node import LABEL_COMMIT, NodeInfo
from cluster.models import Node
from replication.regions.core.region_checks import Check, Verdict
from replication.regions.outages.simulator import simulate
from rs3gw.common import clock, node_confirmation, path_checks
from rs3gw.common.build_info import commit, format_release
from rs3gw.common.identity import IdentityError
from rs3gw.common.units import format_bytes, format_duration
from rs3gw.server import migration_costs, older_tables, upgrade_neighbours, upgrade_rules
from rs3gw.start import migrating
from rs3gw.version import VERSION

FREE_BYTES_MIN = 256 * 2**20
# Under load, some changes are always on their way to the other nodes.
BACKLOG_MIN = 1000


def checks() -> list[Check]:
    """Return the checks to read before starting this release on this node's data."""
    if _is_database_empty():
        text = "there is no data yet; the first start creates the tables"
        return [*_settings_checks(), _release_check(f"{format_release(VERSION, commit())}; {text}")]
    return [
        *_settings_checks(),
        *_data_checks(),
        *_region_checks(),
        *upgrade_neighbours.region_checks(),
    ]


def _is_database_empty() -> bool:
    """Return whether there are no tables, without creating a missing SQLite file."""
    file = Path(str(connection.settings_dict["NAME"]))
    if connection.vendor == "sqlite" and not path_checks.exists(file):
        return True
    try:
        return not connection.introspection.table_names()
    except DatabaseError:
        return False


def _settings_checks() -> Iterator[Check]:
    for message in run_checks():
        if not message.is_silenced():
            verdict = Verdict.FAILED if message.is_serious() else Verdict.WARNING
            yield Check(
                name=message.id or "settings",
                title="Settings",
                verdict=verdict,
                found=message.msg,
                advice=message.hint or "",
            )


def _data_checks() -> list[Check]:
    try:
        pending = migrating.pending()
    except migrating.TablesNewer as error:
        return [_release_check(error.message, Verdict.FAILED)]
    except DatabaseError as error:
        advice = "Start the database, or correct RS3GW_DATABASE_URL."
        return [_release_check(f"the database does not answer: {error}", Verdict.FAILED, advice)]
    rows = {migration: migration_costs.affected_rows(migration) for migration in pending}
    migrations = [_migration_check(migration, count) for migration, count in rows.items()]
    return [
        _release_check(_describe_releases(pending)),
        *migrations,
        _disk_check(sum(rows.values())),
        *upgrade_rules.checks(),
    ]


def _release_check(found: str, verdict: Verdict = Verdict.OK, advice: str = "") -> Check:
    return Check(name="release", title="Release", verdict=verdict, found=found, advice=advice)


def _describe_releases(pending: list[Migration]) -> str:
    """Describe which release wrote the data; only cluster members record it."""
    changed = MigrationRecorder.Migration.objects.latest("applied").applied
    before = f"the tables were last migrated on {changed:%Y-%m-%d}"
    for version, labels in Node.objects.filter(is_self=True).values_list("version", "metadata"):
        before = f"the data is from {format_release(version, labels.get(LABEL_COMMIT, ''))}"
    change = f"{len(pending)} migrations will run" if pending else "no migration is needed"
    return f"{format_release(VERSION, commit())}; {before}, {change}"


def _migration_check(migration: Migration, rows: int) -> Check:
    """Describe a migration and estimate its downtime."""
    steps = "; ".join(map(_describe_operation, migration.operations))
    seconds = rows / migration_costs.ROWS_PER_SECOND
    time = f" ({rows} rows, at most {format_duration(seconds)})" if rows else ""
    title = f"Migration {migration.app_label}.{migration.name}"
    return Check(name="migration", title=title, verdict=Verdict.OK, found=steps + time)


def _describe_operation(operation: Operation) -> str:
    if isinstance(operation, RunPython) and operation.code.__doc__:
        return operation.code.__doc__.partition("\n")[0].rstrip(".")
    return operation.describe()


def _disk_check(rows: int) -> Check:
    free = shutil.disk_usage(settings.RS3GW_DATA_DIR).free
    needed = FREE_BYTES_MIN + migration_costs.room_bytes(rows)
    is_enough = free >= needed
    return Check(
        name="disk",
        title="Free disk space",
        verdict=Verdict.OK if is_enough else Verdict.FAILED,
        found=f"{format_bytes(free)} in {settings.RS3GW_DATA_DIR}, {format_bytes(needed)} needed",
        advice="" if is_enough else "Free some disk space first.",
    )


def _region_checks() -> Iterator[Check]:
    """Check that the other nodes are compatible, and can work without this node now."""
    if not settings.RS3GW_CLUSTER_ENABLED:
        return
    try:
        peers = upgrade_neighbours.stored_peers()
        yield from upgrade_neighbours.member_checks(peers)
        peers = peers if node_confirmation.is_confirmed() else selectors.peers()
        silence = clock.utcnow() - max((peer.last_seen for peer in peers), default=clock.utcnow())
        if silence > 2 * settings.RS3GW_HEARTBEAT_TIMEOUT:
            yield _unknown_outage_check(
                f"the last heartbeat came {format_duration(silence.total_seconds())} ago"
            )
        elif peers and not any(peer.is_too_old for peer in peers):
            yield _downtime_check(peers)
    except IdentityError as error:
        yield _unknown_outage_check(error.message)
    except DatabaseError:
        yield _unknown_outage_check("this release cannot read the older tables")


def _node_outage_check(verdict: Verdict, found: str, **texts: str) -> Check:
    return Check(name="absence", title="Without this node", verdict=verdict, found=found, **texts)


def _unknown_outage_check(why: str) -> Check:
    advice = "Ask a running node: rs3gw nodes, and rs3gw outage."
    return _node_outage_check(Verdict.WARNING, f"not known: {why}", advice=advice)


def _downtime_check(peers: list[NodeInfo]) -> Check:
    """Check what would be unavailable while this node restarts."""
    down = [peer for peer in peers if not peer.is_routable]
    if down:
        return _node_outage_check(
            Verdict.FAILED,
            "; ".join(f"{peer.node_id} is {peer.state_label} as well" for peer in down),
            meaning=" ".join(peer.waits_because for peer in down).strip(),
            advice="Wait until that node is active, or remove it if it is lost.",
        )
    with older_tables.as_migrated():
        outage = simulate(nodes=[selectors.self_info().node_id]).region
    effects = [f"{name} refuses writes" for name in (*outage.refusing, *outage.degrading)[:5]]
    if outage.unreadable_objects:
        effects.append(f"{outage.unreadable_objects} large objects cannot be read")
    backlog = sum(outage.only_there.values())
    if backlog >= BACKLOG_MIN:
        effects.append(
            f"the {backlog} newest changes are unavailable because only this node has them"
        )
    if effects:
        meaning = "That ends when this node is back."
        return _node_outage_check(Verdict.WARNING, "; ".join(effects), meaning=meaning)
    return _node_outage_check(Verdict.OK, "the other nodes serve all requests")
