"""Changes of the membership table, each by compare-and-set.

The web process and the worker change the same rows. The one whose change succeeds also writes the
history, and sends a signal after the commit. The other one reads the row again.
"""

import logging
from collections.abc import Iterable, Mapping
from dataclasses import replace
from datetime import datetime
from typing import Any

from django.conf import settings
from django.db import IntegrityError, transaction

from cluster import conf, selectors
from cluster.core.config import ReplicationMode
from cluster.core.failure_detector import SUSPECT_AFTER_INTERVALS
from cluster.core.former_writers import founded_ms, founding_for_new_member
from cluster.core.membership import (
    MemberRecord,
    Status,
    ignore_rumours,
    merge_records,
    refute,
)
from cluster.core.node import (
    LABEL_AWAITS,
    LABEL_BEFORE_MAP,
    LABEL_COUNTED,
    LABEL_FOUNDED,
    LABEL_LEFT_AT,
    LABEL_REFUSES_WRITES,
    LABEL_SET,
    LABEL_STOPPING,
    Lifecycle,
    Liveness,
    is_valid_transition,
    predates_map,
)
from cluster.core.probe_helpers import flap_penalty_end, recent_failures
from cluster.core.removed_nodes import Removal
from cluster.core.token_states import TokenState
from cluster.models import JoinToken, Node, NodeTransition, SeedContact
from cluster.services import hooks
from cluster.services.errors import ClusterConflict
from rs3gw.common import clock, identity

logger = logging.getLogger(__name__)
ATTEMPTS_MAX = 5
TRANSITIONS_MAX = 10_000
REASON_CHARS_MAX = 255
REMOVED_WHILE_DOWN = "was removed, and joins again under a new writer id"
RESTORED_FROM_OLD_COPY = "was restored from an old copy of its data"
FAILURES_KEPT = 32
# Label of a node that an operator removed although no majority could be reached.
FORCED = "forced"


def merge_peer_records(records: Iterable[MemberRecord]) -> None:
    """Merge the records that a peer has sent."""
    own_id = identity.load().node_id
    for record in records:
        if record.facts.region != settings.RS3GW_REGION:
            logger.warning(
                "ignored %s: it belongs to the region %s", record.node_id, record.facts.region
            )
        elif record.node_id == own_id:
            _refute(record)
        else:
            _merge(record)


def _merge(received: MemberRecord) -> None:
    for _ in range(ATTEMPTS_MAX):
        row = Node.objects.filter(node_id=received.node_id).first()
        if row is None:
            if _create_row(received, reason=_join_reason(received.node_id)):
                return
            continue
        ours = selectors.member_record_from_row(row)
        merged = merge_records(
            ours, ignore_rumours(received, is_heard_directly=was_seen_recently(row))
        )
        fields = _row_fields(merged)
        is_up = fields["liveness"] == Liveness.ALIVE and fields["state"] != Lifecycle.LEFT
        if is_up and has_flap_penalty(row):
            fields["liveness"] = Liveness.SUSPECT.value
        if merged == ours or update_row(row, fields, reason="reported by a peer"):
            return


def _join_reason(node_id: str) -> str:
    """Return why a node is new here, with the person who approved its token."""
    used = JoinToken.objects.filter(node_id=node_id, state=TokenState.USED)
    token = used.order_by("-changed_at").first()
    if token is None:
        return "is new"
    return f"is new; token {token.token_id}, approved by {token.changed_by}"


def _create_row(record: MemberRecord, *, is_self: bool = False, reason: str) -> bool:
    now = clock.utcnow()
    row = Node(
        node_id=record.node_id,
        **_row_fields(record),
        last_seen=now,
        state_changed_at=now,
        is_self=is_self,
    )
    try:
        with transaction.atomic():
            row.save(force_insert=True)
            _write_history(row, "", state_for_history(row), reason, now)
    except IntegrityError:
        return False
    _report_state_change(row.node_id, visible_state(row))
    return True


def _row_fields(record: MemberRecord) -> dict[str, Any]:
    facts = record.facts
    has_left = record.status == Status.LEFT
    liveness = Liveness.ALIVE if has_left else Liveness(record.status.value)
    uncounted = {"was_counted": False} if has_left and FORCED in facts.metadata else {}
    return {
        "incarnation": record.incarnation,
        "liveness": liveness.value,
        "state": Lifecycle.LEFT.value if has_left else facts.lifecycle.value,
        **{name: getattr(facts, name) for name in selectors.REPORTED_FIELDS},
        **uncounted,
    }


def update_row(
    row: Node,
    fields: Mapping[str, Any],
    *,
    reason: str,
    only_if_silent: bool = False,
    always_in_history: bool = False,
) -> bool:
    """Update a row by compare-and-set; return whether it was updated.

    `only_if_silent` also gives up if the node was seen since the row was read. `always_in_history`
    writes history even if the node's state stays the same.
    """
    before, visible_before, actor_before = state_for_history(row), visible_state(row), row.actor
    now = clock.utcnow()
    fields = {**_unstored_last_seen(row), **fields}
    with transaction.atomic():
        unchanged = Node.objects.filter(
            pk=row.pk, incarnation=row.incarnation, state=row.state, liveness=row.liveness
        )
        if only_if_silent:
            unchanged = unchanged.filter(last_seen=row.last_seen)
        for name, value in fields.items():
            setattr(row, name, value)
        after = state_for_history(row)
        if after != before:
            fields = {**fields, "state_changed_at": now}
            row.state_changed_at = now
        if unchanged.update(**fields) != 1:
            return False
        if after != before or always_in_history:
            _write_history(row, before, after, reason, now)
    is_new_disk = actor_before not in {0, row.actor}
    if visible_state(row) != visible_before or is_new_disk:
        _report_state_change(row.node_id, visible_state(row))
    selectors.invalidate_cache()
    return True


def _unstored_last_seen(row: Node) -> dict[str, Any]:
    """Return the time of the last contact as a field, if the row has an older one."""
    latest = {} if row.is_self else selectors.LAST_SEEN.latest(row)
    if latest or row.is_self or row.liveness != Liveness.ALIVE:
        return latest
    # The time was lost in a crash. The peer was up until then, so its downtime begins now.
    earliest = clock.utcnow() - conf.cluster_config().heartbeat_timeout
    return {"last_seen": earliest} if row.last_seen < earliest else {}


def _write_history(row: Node, old: str, new: str, reason: str, now: datetime) -> None:
    transition = NodeTransition.objects.create(
        node=row,
        old=old,
        new=new,
        incarnation=row.incarnation,
        reason=reason[:REASON_CHARS_MAX],
        created_at=now,
    )
    NodeTransition.objects.filter(pk__lte=transition.pk - TRANSITIONS_MAX).delete()
    logger.info("node %s: %s -> %s (%s)", row.node_id, old or "unknown", new, reason)


def _report_state_change(node_id: str, state: str) -> None:
    def report() -> None:
        selectors.invalidate_cache()
        try:
            hooks.node_state_changed(node_id, state)
        except Exception:
            logger.exception("reacting to the new state of node %s failed", node_id)

    transaction.on_commit(report)


def state_for_history(row: Node) -> str:
    """Return the state of a row for the history: `suspect` and `failed` replace the others."""
    if row.state == Lifecycle.LEFT or row.liveness == Liveness.ALIVE:
        return str(row.state)
    return str(row.liveness)


def visible_state(row: Node) -> str:
    """Return the visible state of a row: a `NodeState` value, or "left"."""
    return "left" if row.state == Lifecycle.LEFT else selectors.node_info_from_row(row).state.value


def was_seen_recently(row: Node) -> bool:
    """Return whether this node had direct contact with another within two heartbeats."""
    silence = (clock.utcnow() - selectors.LAST_SEEN.current(row).last_seen).total_seconds()
    interval = conf.cluster_config().heartbeat_interval.total_seconds()
    is_recent = 0 <= silence < SUSPECT_AFTER_INTERVALS * interval
    return is_recent and row.liveness == Liveness.ALIVE


def own_row() -> Node | None:
    return Node.objects.filter(node_id=identity.load().node_id).first()


def own_record() -> MemberRecord:
    row = own_row()
    assert row is not None, "joining.start() makes the row"
    return selectors.member_record_from_row(row)


def _new_own_record(
    incarnation: int, lifecycle: Lifecycle, *, is_member: bool, labels: Mapping[str, str]
) -> MemberRecord:
    return MemberRecord(
        node_id=identity.load().node_id,
        incarnation=incarnation,
        status=Status.LEFT if lifecycle == Lifecycle.LEFT else Status.ALIVE,
        facts=selectors.own_attributes(lifecycle, is_member=is_member, labels=labels),
    )


def create_own_row(lifecycle: Lifecycle, *, is_member: bool) -> None:
    """Create this node's row, unless another process just did."""
    record = _new_own_record(1, lifecycle, is_member=is_member, labels={})
    _create_row(record, is_self=True, reason="first start")


def update_own_state(
    lifecycle: Lifecycle,
    *,
    is_member: bool,
    reason: str,
    incarnation_min: int = 0,
    labels: Mapping[str, str] | None = None,
    always_in_history: bool = False,
) -> None:
    """Change this node's own state under a new incarnation.

    `labels` replace the labels that it had added to its metadata; by default, those that still hold
    stay. Raises `ClusterConflict` if that state cannot follow the current one.
    """
    for _ in range(ATTEMPTS_MAX):
        row = own_row()
        assert row is not None, "joining.start() makes the row"
        was = Lifecycle(row.state)
        if was != lifecycle and not is_valid_transition(was, lifecycle):
            raise ClusterConflict(f"A node that is {was} cannot become {lifecycle}.")
        incarnation = max(row.incarnation + 1, incarnation_min)
        added = retained_labels(row, lifecycle, is_member=is_member) if labels is None else labels
        added = {**added, **_founding_label(row, is_member=is_member)}
        if predates_map(row.metadata) and Node.objects.count() > 1:
            added |= {LABEL_BEFORE_MAP: LABEL_SET}
        record = _new_own_record(incarnation, lifecycle, is_member=is_member, labels=added)
        fields = {**_row_fields(record), "is_self": True, "last_seen": clock.utcnow()}
        if update_row(row, fields, reason=reason, always_in_history=always_in_history):
            return
    raise ClusterConflict("This node's record is being changed by someone else; try again.")


def _founding_label(row: Node, *, is_member: bool) -> dict[str, str]:
    at_ms = founded_ms(row.metadata)
    if is_member and not row.is_member:
        at_ms = founding_for_new_member(selectors.read_fresh_snapshot().table, clock.now_ms())
    return {LABEL_FOUNDED: str(at_ms)} if at_ms else {}


def retained_labels(row: Node, lifecycle: Lifecycle, *, is_member: bool) -> dict[str, str]:
    """Return this node's labels that stay valid in the next state."""
    wanted = [LABEL_STOPPING] if is_member else [LABEL_STOPPING, LABEL_COUNTED]
    if lifecycle == Lifecycle.JOINING:
        wanted.append(LABEL_AWAITS)
    if lifecycle == Lifecycle.LEFT:
        wanted.append(LABEL_LEFT_AT)
    if lifecycle in (Lifecycle.LEAVING, Lifecycle.LEFT):
        wanted.append(LABEL_REFUSES_WRITES)
    return {name: row.metadata[name] for name in wanted if name in row.metadata}


def _refute(reported: MemberRecord) -> None:
    """Correct a peer that reports a wrong state of this node."""
    row = own_row()
    if row is None:
        return
    own = selectors.member_record_from_row(row)
    refutation = refute(own, reported)
    if refutation is None:
        return
    is_other = reported.facts.actor != row.actor and reported.facts.address != row.address
    if is_other and reported.status != Status.LEFT:
        logger.error(
            "another node at %s also has the name %s: rename one of them",
            reported.facts.address,
            row.node_id,
        )
    lifecycle, is_member, reason = Lifecycle(row.state), row.is_member, "corrected a wrong report"
    if refutation.must_rejoin:
        removal = selectors.read_fresh_snapshot().own_removal
        if removal is not None:
            mark_self_removed(removal)
            return
        # This node had left, but its restored database does not know that.
        lifecycle, is_member, reason = Lifecycle.STARTING, False, "had left, and joins again"
    elif is_member and lifecycle == Lifecycle.STARTING and reported.facts.actor != row.actor:
        # The members know a later disk of this node, and no longer how far this one had come.
        is_member, reason = False, RESTORED_FROM_OLD_COPY
    update_own_state(
        lifecycle,
        is_member=is_member,
        reason=reason,
        incarnation_min=refutation.incarnation,
        labels=retained_labels(row, lifecycle, is_member=is_member)
        | ({} if is_member else _replaced_disk_label(row, reported)),
    )


def _replaced_disk_label(row: Node, reported: MemberRecord) -> dict[str, str]:
    """Return the label of a node that was a member with another disk, as it learns only now."""
    was_counted = reported.facts.is_member or LABEL_COUNTED in reported.facts.metadata
    is_other_disk = reported.facts.actor != row.actor and reported.status != Status.LEFT
    return {LABEL_COUNTED: LABEL_SET} if was_counted and is_other_disk else {}


def mark_self_removed(removal: Removal) -> bool:
    """Mark this node as removed by others; return False if it was out already."""
    for _ in range(ATTEMPTS_MAX):
        row = own_row()
        if row is None or row.actor != removal.actor or row.state == Lifecycle.LEFT:
            return False
        record = _new_own_record(row.incarnation + 1, Lifecycle.LEFT, is_member=False, labels={})
        reason = f"was removed by {removal.removed_by}, epoch {removal.epoch}"
        if update_row(row, {**_row_fields(record), "is_self": True}, reason=reason):
            return True
    return False


def remove_row(row: Node, *, reason: str, is_forced: bool = False) -> bool:
    """Mark another node as gone; return False if its row changed at the same moment.

    `is_forced` stops counting it at once, although no majority may know of it.
    """
    left = as_removed(selectors.member_record_from_row(row), is_forced=is_forced)
    return update_row(row, _row_fields(left), reason=reason)


def as_removed(record: MemberRecord, *, is_forced: bool) -> MemberRecord:
    labels = {**record.facts.metadata, FORCED: "yes"} if is_forced else record.facts.metadata
    facts = replace(record.facts, lifecycle=Lifecycle.LEFT, is_member=False, metadata=labels)
    return replace(record, status=Status.LEFT, facts=facts)


def record_seed_contact(address: str, node_id: str) -> None:
    """Remember which node responds at a seed address."""
    contact = SeedContact.objects.filter(address=address).first()
    if contact is None or contact.node_id != node_id or contact.problem:
        SeedContact.objects.update_or_create(
            address=address, defaults={"node_id": node_id, "met_at": clock.utcnow(), "problem": ""}
        )
        selectors.invalidate_cache()


def failure_count_fields(row: Node, verdict: Liveness) -> dict[str, Any]:
    """Return the fields that a verdict changes besides the liveness: failures are counted."""
    if verdict != Liveness.FAILED:
        return {}
    now = clock.utcnow()
    known = recent_failures([datetime.fromisoformat(at) for at in row.failures], now)
    failures = [*known, now][-FAILURES_KEPT:]
    return {
        "failures": [at.isoformat() for at in failures],
        "held_until": flap_penalty_end(failures, now, limit=settings.RS3GW_FLAP_LIMIT),
    }


def has_flap_penalty(row: Node) -> bool:
    """Return whether a node that responds again must stay unused, because it has failed too often.

    The penalty does not apply if writes need the node, since it would only prolong the outage. That
    is so if a write mode is `sync`, or if the other usable nodes are no majority. The second case
    includes a node that was cut off itself, and has therefore seen all other nodes fail.
    """
    if row.held_until is None or clock.utcnow() >= row.held_until:
        return False
    if conf.default_write_mode() == ReplicationMode.SYNCHRONOUS or hooks.has_sync_buckets():
        return False
    snapshot = selectors.read_fresh_snapshot()
    others = [node.node_id for node in snapshot.routable if node.node_id != row.node_id]
    return snapshot.electorate.is_reached(others)
