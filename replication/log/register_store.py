"""Merges writes into the tables of registers, as JSON of any kind.

Only the log and its repairs may use this module; everything else goes through a `registers.Kind`.
"""

from typing import Any

from django.db.models import F, Q, QuerySet

from replication.core.register_merging import Merge, Written, content_of, later, merge_arrival
from replication.core.setting_table import ACCESS_SETTINGS, SETTINGS, Scope
from replication.log import notification_hooks
from replication.log.registers import Kind, Value, defined_kinds, kind_of
from replication.models.register import Register, RegisterRevision
from rs3gw.common import clock, database
from rs3gw.common.logs import audit_trail
from rs3gw.storage import rows
from rs3gw.storage.clock_shards import CONTROL_SHARD
from rs3gw.storage.core.siblings import Stamp

_EXISTS = "SELECT 1 FROM replication_register WHERE scope = %s AND name = %s"


def merged_scopes() -> list[str]:
    """Return the scopes whose values are made of several writes, and whose deletes last."""
    return [kind.scope for kind in defined_kinds() if kind.merge]


def permanent_revisions() -> QuerySet[RegisterRevision]:
    """Return the revisions that `Kind.permanent` covers."""
    wanted = Q(pk__in=[])
    for kind in defined_kinds():
        if kind.permanent is not None:
            wanted |= Q(scope=kind.scope, name__contains=kind.permanent)
    return RegisterRevision.objects.filter(register__in=Register.objects.filter(wanted))


def revisions_for_snapshots() -> QuerySet[RegisterRevision]:
    """Return the permanent revisions, and the earlier ones that say who had access to a bucket."""
    of_access = Q(register__scope__startswith="bucket:", register__name__in=ACCESS_SETTINGS)
    deletes = Q(register__scope__in=merged_scopes(), is_deleted=True)
    earlier = RegisterRevision.objects.filter(of_access | deletes, hlc__lt=F("register__hlc"))
    return permanent_revisions() | earlier


def replicated_registers() -> QuerySet[Register]:
    """Return the registers that all nodes of the region have in common."""
    of_node = [name for name, setting in SETTINGS.items() if setting.scope is Scope.NODE]
    return Register.objects.exclude(scope__startswith="bucket:", name__in=of_node)


def write_local(scope: str, name: str, value: Value, author: str) -> None:
    """Write a register that is not replicated, in the caller's transaction."""
    rows.lock_shard(CONTROL_SHARD)
    write(
        scope,
        name,
        value,
        stamp=Stamp(0, 0, kind_of(scope).last_write_hlc(name) + 1),
        author=author,
    )


def write(scope: str, name: str, value: Value, *, stamp: Stamp, author: str) -> bool:
    """Merge a value into a register, and return whether it becomes the current value.

    The caller must have locked the register's clock shard.
    """
    register = None
    if database.fetch_one(_EXISTS, (scope, name)):
        register = Register.objects.filter(scope=scope, name=name).first()
    kind, arriving = kind_of(scope), Written(value, stamp)
    if register is None:
        register, current, result = Register(scope=scope, name=name), None, arriving
    else:
        former = None if register.is_deleted else register.value
        current = Written(former, Stamp(register.actor, register.seq, register.hlc))
        result = _winner(kind, name, current, arriving)
    typed, wins = kind.decode_optional(result.value), result != current
    if wins:
        for field, content in _columns(result).items():
            setattr(register, field, content)
        if result.stamp == stamp:
            register.author = author
        register.updated_at = clock.utcnow()
        register.save()
        before, after = current and current.value, result.value
        if kind.merge:
            before, after = content_of(before), content_of(after)
        audit_trail.record_change(scope.replace("_", " "), name, before, after)
        if kind.apply:
            kind.apply(name if ":" not in scope else f"{scope}/{name}", typed)
    RegisterRevision.objects.create(
        register=register,
        is_winner=wins,
        created_at=clock.utcnow(),
        author=author,
        **_columns(Written(value and {}, stamp) if kind.forgets_values else arriving),
    )
    if name == notification_hooks.SETTING and scope.startswith("bucket:") and value:
        # Rules that were replaced since count too, for the time in which they held.
        notification_hooks.rules_saved(scope.removeprefix("bucket:"), stamp)
    return wins


def _columns(write: Written) -> dict[str, object]:
    return {
        "value": None if write.value is None else dict(write.value),
        "is_deleted": write.value is None,
        "actor": write.stamp.actor,
        "seq": write.stamp.seq,
        "hlc": write.stamp.hlc,
    }


def _winner(kind: Kind[Any], name: str, current: Written, arriving: Written) -> Written:
    if kind.merge:
        return _merged(kind, kind.merge, name, current, arriving)
    ours, theirs = kind.decode_optional(current.value), kind.decode_optional(arriving.value)
    if kind.keeps and kind.keeps(ours, theirs):
        return current
    if kind.keeps and kind.keeps(theirs, ours):
        return arriving
    return later(current, arriving)


def _merged(
    kind: Kind[Any], merge: Merge, name: str, current: Written, arriving: Written
) -> Written:
    def earlier_values() -> list[Written]:
        return [Written(one.json, one.stamp) for one in kind.history(name, is_deleted=False)]

    newest = kind.history(name, is_deleted=True, order_by=("-hlc",), limit=1)
    delete = Written(None, newest[0].stamp) if newest else None
    return merge_arrival(merge, current, arriving, delete, earlier_values)
