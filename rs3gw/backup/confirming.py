"""Previews the effects of confirming a restored or copied node, and confirms it."""

from collections import Counter
from collections.abc import Iterator
from dataclasses import dataclass, field, replace
from datetime import datetime

from django.conf import settings

from cluster import selectors as cluster
from cluster.core.node import Lifecycle
from cluster.core.readmission_votes import Occupant
from cluster.rpc import call_many
from cluster.rpc.membership_endpoints import PING
from cluster.services import readmission
from replication.core.events import EventKind
from replication.log.status import selectors as replication
from replication.models import CopyJob, DestinationKind, ReplicationEventRecord, StorageClass
from replication.models.jobs import OPEN_STATES
from replication.regions.agreed import region_instance
from replication.regions.mirrors import region_catch_up
from replication.regions.sync_status import region_watch
from replication.repair import writer_ids
from rs3gw.backup import going_back, newer_index, unknown_report
from rs3gw.backup.journal import opening
from rs3gw.common import clock, identity, node_confirmation
from rs3gw.common.crypto import named_keys
from rs3gw.common.node_confirmation import CannotConfirm, Mark
from rs3gw.notifications.models import Notification
from rs3gw.s3.lifecycle.preview import preview
from rs3gw.s3.lifecycle.version_groups import history_expiry_rules, lifecycle_rules
from rs3gw.s3.tiers import classes
from rs3gw.storage import selectors

PREVIEW_SECONDS_MAX = 10.0
GREETING_SECONDS = 3.0
NAMES_SHOWN = 5
_DELETES = (
    EventKind.DELETE_OBJECT,
    EventKind.DELETE_OBJECT_VERSION,
    EventKind.PUT_DELETE_MARKER,
    EventKind.DELETE_BUCKET,
)


@dataclass(frozen=True, slots=True, kw_only=True)
class Effects:
    """What starts when the node is confirmed."""

    expiring_objects: int = 0
    expiring_versions: int = 0
    expiring_buckets: list[str] = field(default_factory=list)
    is_count_complete: bool = True
    waiting_changes: dict[str, int] = field(default_factory=dict)
    local_changes: int = 0
    local_deletes: int = 0
    waiting_notifications: int = 0
    open_jobs: int = 0
    storage_classes: list[str] = field(default_factory=list)


@dataclass(frozen=True, slots=True, kw_only=True)
class Status:
    """Whether this node is confirmed, and what a confirmation would start."""

    node_id: str
    is_confirmed: bool
    cause: str = ""
    reason: str = ""
    since: datetime | None = None
    obstacle: str = ""
    original_runs_at: str = ""
    effects: Effects | None = None
    summary: list[str] = field(default_factory=list)
    undone: list[str] = field(default_factory=list)


def status() -> Status:
    mark, node_id = node_confirmation.unconfirmed_mark(), identity.load().node_id
    if mark is None:
        return Status(node_id=node_id, is_confirmed=True)
    if node_confirmation.is_rehearsal():
        refusal = node_confirmation.why_not_confirmable()
        return Status(
            node_id=node_id,
            is_confirmed=False,
            cause=mark.cause,
            reason=mark.reason,
            obstacle=refusal,
        )
    effects = _preview_confirmation(mark)
    return Status(
        node_id=node_id,
        is_confirmed=False,
        cause=mark.cause,
        reason=mark.reason,
        since=_unconfirmed_since(mark),
        obstacle=node_confirmation.why_not_confirmable() or mark.obstacle,
        original_runs_at=_probe_original_node(mark),
        effects=effects,
        summary=[*newer_index.warnings(), *_describe_effects(effects), *_describe_due_keys()],
        undone=going_back.describe(),
    )


def confirm(*, author: str, is_forced: bool = False) -> None:
    """Confirm this node as a node of its region; one that is confirmed stays as it is.

    Raises:
        CannotConfirm: The original still answers, or a setting forbids it.
    """
    mark = node_confirmation.unconfirmed_mark()
    if mark is None:
        return
    if refusal := node_confirmation.why_not_confirmable():
        raise CannotConfirm(refusal)
    if not is_forced and (address := _probe_original_node(mark)):
        raise CannotConfirm(
            f"The original still runs at {address}. Stop it first: two nodes with the same name "
            "delete each other's copies."
        )
    # A node that has not started since its restore has not noted that yet.
    unknown_report.plan_search()
    opening.give_up_backups()
    renew_shared_writer_id()
    if not _returns_to_running_region():
        region_instance.begin(author)
    region_catch_up.record_restore()
    node_confirmation.confirm(by=author)
    for tier in StorageClass.objects.all():
        classes.confirm_restore(tier)
    # Paired regions send nothing to a new instance until they have met it.
    call_many(region_watch.paired_nodes(), PING, None, timeout_seconds=GREETING_SECONDS)


def renew_shared_writer_id() -> None:
    """Give a copied node its own writer id, or other regions would skip its changes as old.

    A node that has other members is left as it is: when it joins, it asks them whether it needs a
    new id.
    """
    mark = node_confirmation.unconfirmed_mark()
    if mark is None or mark.shared_actor != identity.load().actor:
        return
    if not cluster.has_other_members():
        writer_ids.renew_writer_id()
        node_confirmation.save(replace(mark, shared_actor=0), is_update=True)


def _returns_to_running_region() -> bool:
    rows = cluster.read_fresh_snapshot().rows.values()
    members = [row.address for row in rows if not row.is_self and row.state != Lifecycle.LEFT]
    return bool(members and readmission.answering_nodes(members))


def _unconfirmed_since(mark: Mark) -> datetime:
    return clock.from_ms(int(mark.since * 1000))


def _probe_original_node(mark: Mark) -> str:
    """Return the address at which the original, or a member of its region, answers; else ""."""
    if mark.former_members and (running := readmission.answering_nodes(mark.former_members)):
        return running[0]
    own = cluster.read_fresh_snapshot().rows.get(identity.load().node_id)
    # Before its first start, the node's row still is the original's.
    address = mark.original_address or ("" if own is None else str(own.address))
    can_probe = address and settings.RS3GW_CLUSTER_SECRET
    return (
        address if can_probe and readmission.identify_node_at(address) == Occupant.ORIGINAL else ""
    )


def _preview_confirmation(mark: Mark) -> Effects:
    waiting: Counter[str] = Counter()
    for overview in replication.lanes_overview():
        if overview.lane.destination_kind == DestinationKind.REGION:
            waiting[overview.lane.destination] += overview.pending + overview.retrying
    local = ReplicationEventRecord.objects.filter(created_at__gte=_unconfirmed_since(mark)).exclude(
        bucket=""
    )
    return replace(
        _preview_expirations(),
        waiting_changes=dict(sorted((+waiting).items())),
        local_changes=local.count(),
        local_deletes=local.filter(kind__in=_DELETES).count(),
        waiting_notifications=Notification.objects.count(),
        open_jobs=CopyJob.objects.filter(state__in=OPEN_STATES).count(),
        storage_classes=sorted(StorageClass.objects.values_list("name", flat=True)),
    )


def _preview_expirations() -> Effects:
    """Count what lifecycle rules and history would delete now, for a limited time."""
    deadline, is_complete = clock.monotonic() + PREVIEW_SECONDS_MAX, True
    objects, versions, names = 0, 0, []
    for bucket in selectors.list_buckets():
        if clock.monotonic() > deadline:
            is_complete = False
            break
        due = preview(bucket, lifecycle_rules(bucket) + history_expiry_rules(bucket))
        objects, versions = objects + due.objects, versions + due.older_versions
        is_complete &= due.is_complete
        if due.objects or due.older_versions:
            names.append(bucket.name)
    return Effects(
        expiring_objects=objects,
        expiring_versions=versions,
        expiring_buckets=sorted(names),
        is_count_complete=is_complete,
    )


def _describe_effects(effects: Effects) -> Iterator[str]:
    if names := effects.expiring_buckets:
        more = f" and {len(names) - NAMES_SHOWN} more" if len(names) > NAMES_SHOWN else ""
        yield (
            f"Lifecycle rules and history delete {'' if effects.is_count_complete else 'at least '}"
            f"{_plural(effects.expiring_objects, 'object')} and "
            f"{_plural(effects.expiring_versions, 'older version')} in "
            f"{', '.join(names[:NAMES_SHOWN])}{more}. Rules that replicate deletes also delete "
            "their copies."
        )
    elif effects.is_count_complete:
        yield "Lifecycle rules and history have nothing to delete now."
    else:
        yield "Not all objects were checked: lifecycle rules and history may delete some."
    for region, count in effects.waiting_changes.items():
        yield f"The node sends {_plural(count, 'waiting change')} to {region}."
    if effects.local_changes:
        yield (
            f"Clients made {_plural(effects.local_changes, 'change')} on this node meanwhile, "
            f"including {_plural(effects.local_deletes, 'delete')}. They stay, and are replicated."
        )
    if effects.waiting_notifications:
        yield f"The node sends {_plural(effects.waiting_notifications, 'waiting notification')}."
    if effects.open_jobs:
        yield f"The node continues {_plural(effects.open_jobs, 'job')}."
    if effects.storage_classes:
        yield f"The node moves and deletes objects in {', '.join(effects.storage_classes)}."
    unknown = unknown_report.report()
    if unknown.files:
        yield (
            f"The node keeps {unknown.amount()} that its index does not know, until you delete "
            "them under Unknown files or with `rs3gw unknown-files delete`."
        )
    if unknown.unsearched:
        yield f"The node keeps unknown files that it finds in: {', '.join(unknown.unsearched)}."


def _describe_due_keys() -> Iterator[str]:
    if named_keys.exist() and (pending := dict(named_keys.service().pending_deletions())):
        yield (
            f"The encryption keys {', '.join(pending)} are pending deletion. They stay disabled, "
            "and are erased only if an admin approves that again under Held changes."
        )


def _plural(number: int, noun: str) -> str:
    return f"{number:,} {noun}{'' if number == 1 else 's'}"
