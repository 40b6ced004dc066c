"""Changes from a mirror's other region that take effect here only if an admin approves them.

Each is a register of this region's nodes, which no other region can write. A bucket has at most one
of each kind, except for locks: a later change replaces an earlier one, and has another ID.
"""

import functools
from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from datetime import datetime
from typing import Any, NotRequired, TypedDict

from replication.core.events import ReplicationEvent
from replication.log import bucket_state, registers, write_holds
from replication.log.writes.bucket_writes import setting_scope
from replication.log.writes.register_writes import put_register
from replication.models import Register
from replication.regions.agreed import held_change_values, mirror_terms
from replication.regions.agreed.held_change_values import any_held_change, register_name
from rs3gw.common import cache, clock, hlc
from rs3gw.storage import selectors
from rs3gw.storage.models import Bucket

SCOPE = held_change_values.SCOPE
DELETION, LIFECYCLE, LOCK = held_change_values.DELETION, "lifecycle", "lock"
WAITING, APPROVED, REJECTED = "waiting", "approved", "rejected"
DELETION_DESCRIPTION = "Remove the copy of this bucket. The original was deleted."


class HeldValue(TypedDict):
    kind: str
    state: str
    region: str
    author: str
    description: str
    incarnation: str
    hlc: int
    event: NotRequired[dict[str, Any]]
    subject: NotRequired[str]
    decided_by: NotRequired[str]
    created_hlc: NotRequired[int]


@dataclass(frozen=True, slots=True, kw_only=True)
class HeldChange:
    """A change from a mirror's other region that needs the approval of an admin here."""

    id: str
    bucket: str
    region: str
    kind: str
    description: str
    author: str
    changed_at: datetime
    state: str
    decided_by: str


@dataclass(frozen=True, slots=True)
class Stored:
    """A held change with its register and its bucket."""

    name: str
    value: Mapping[str, Any]
    bucket: Bucket

    @property
    def change(self) -> HeldChange:
        value = self.value
        subject = value.get("subject") or f"{value['hlc']:x}"
        return HeldChange(
            id=f"{self.bucket.name}-{value['kind']}-{subject}",
            bucket=self.bucket.name,
            region=value["region"],
            kind=value["kind"],
            description=value["description"],
            author=value["author"],
            changed_at=clock.from_ms(hlc.physical_ms(value["hlc"])),
            state=value["state"],
            decided_by=value.get("decided_by", ""),
        )

    def save_decision(self, state: str, author: str) -> HeldChange:
        value = {**self.value, "state": state, "decided_by": author}
        put_register(scope=SCOPE, name=self.name, value=value, author=author)
        return Stored(self.name, value, self.bucket).change


def _apply(name: str, value: HeldValue | None) -> None:
    cache.invalidate()
    if value and value["kind"] == DELETION and value["state"] != WAITING:
        write_holds.update_buckets()


def hold_for_approval(event: ReplicationEvent, *, region: str, description: str) -> None:
    """Store a weaker setting, unless it or a later one is stored."""
    bucket = selectors.find_incarnation(event.bucket_incarnation)
    if bucket is not None:
        kind = str(event.payload["name"])
        author = str(event.payload.get("author", ""))
        details = {"region": region, "author": author, "event": event.to_wire()}
        store(bucket, kind, event.hlc, {**details, "description": description})


def store(bucket: Bucket, kind: str, changed_hlc: int, details: Mapping[str, object]) -> None:
    """Store a held change with its `region`, `author` and `description`; a lock has a `subject`."""
    place = f"{kind}/{details['subject']}" if kind == LOCK else kind
    known = read(bucket, place)
    if known is None or (known["hlc"] < changed_hlc and kind != LOCK):
        value = {**details, "kind": kind, "hlc": changed_hlc, "state": WAITING}
        value["incarnation"] = str(bucket.incarnation)
        put_register(
            scope=SCOPE, name=register_name(bucket, place), value=value, author=str(value["region"])
        )


def read(bucket: Bucket, kind: str) -> Mapping[str, Any] | None:
    """Return a bucket's latest held change of a kind, even if it no longer matters."""
    value = HELD_CHANGES.read(register_name(bucket, kind))
    return value if value and _is_for_this_incarnation(bucket, value) else None


def _is_for_this_incarnation(bucket: Bucket, value: Mapping[str, Any]) -> bool:
    """Return whether a change was held for this bucket, not for an earlier one of its name."""
    generations = bucket_state.undeleted_generations(bucket)
    return any(str(one.incarnation) == value["incarnation"] for one in generations)


def setting_hlc(bucket: Bucket, name: str) -> int:
    """Return the time of the change that a bucket's setting has its value from; 0 if none."""
    register = setting_register(bucket, name)
    return register.hlc if register else 0


def setting_register(bucket: Bucket, name: str) -> Register | None:
    """Return the register that decides a bucket's setting, even if it unsets it."""
    scopes = list(map(setting_scope, bucket_state.undeleted_generations(bucket)))
    return Register.objects.filter(scope__in=scopes, name=name).order_by("hlc", "actor").last()


def created_hlc(bucket: Bucket, deletion: Mapping[str, Any]) -> int:
    """Return when the original of a copy with a held deletion was last created."""
    generations = bucket_state.undeleted_generations(bucket)
    return max(int(deletion.get("created_hlc", 0)), *(one.create_hlc for one in generations))


def record_creation(bucket: Bucket, event: ReplicationEvent, *, region: str) -> None:
    """End a held deletion, because a region that did not make the bucket has created it again."""
    deletion = read(bucket, DELETION)
    if deletion is not None and created_hlc(bucket, deletion) < event.hlc:
        value = {**deletion, "created_hlc": event.hlc}
        put_register(scope=SCOPE, name=register_name(bucket, DELETION), value=value, author=region)


def _is_still_relevant(bucket: Bucket, value: Mapping[str, Any]) -> bool:
    """Return whether a change has neither taken effect nor been replaced by a later one."""
    kind, changed_hlc = value["kind"], int(value["hlc"])
    if not _is_for_this_incarnation(bucket, value):
        return False
    if kind == DELETION:
        return created_hlc(bucket, value) < changed_hlc
    if value["state"] == APPROVED:
        return False
    if kind == LIFECYCLE:
        return changed_hlc in (setting_hlc(bucket, "lifecycle"), setting_hlc(bucket, "history"))
    return kind == LOCK or setting_hlc(bucket, kind) < changed_hlc


def stored_changes() -> Iterator[Stored]:
    """Yield the changes that wait, and the rejected ones that can still be approved."""
    for name, value in HELD_CHANGES.read_all().items():
        bucket = selectors.find_bucket(name.partition("/")[0])
        if bucket and _is_still_relevant(bucket, value):
            yield Stored(name, value, bucket)


def list_changes() -> list[HeldChange]:
    changes = (one.change for one in stored_changes())
    return sorted(changes, key=lambda one: (one.state != WAITING, one.bucket, one.kind))


def awaiting_approval() -> list[HeldChange]:
    return [change for change in list_changes() if change.state == WAITING]


def find(bucket: Bucket, kind: str) -> HeldChange | None:
    """Return a bucket's held change of a kind; this reads a cache unless there is one."""
    name = register_name(bucket, kind)
    value = held_change_values.last_of_name(bucket, kind)
    return (
        Stored(name, value, bucket).change if value and _is_still_relevant(bucket, value) else None
    )


def is_original_deleted(bucket: Bucket) -> bool:
    """Return whether a mirror's other region has deleted this bucket, and not created it again."""
    return find(bucket, DELETION) is not None


def keeps_default_retention(bucket: Bucket) -> bool:
    """Return whether another region's weaker default retention has not been approved here."""
    return find(bucket, "object_lock") is not None


def write_hold_lookup() -> write_holds.HoldOf:
    """Return the mirrors' write holds, without those of copies whose removal was approved."""
    hold_of = mirror_terms.write_hold_lookup()

    @functools.cache
    def removals() -> dict[str, Any]:
        # Each new copy asks, and most regions hold no change.
        if not any_held_change():
            return {}
        rows = Register.objects.filter(scope=SCOPE, value__kind=DELETION, value__state=APPROVED)
        return dict(rows.values_list("name", "value"))

    def unless_approved(bucket: Bucket, own_hold: str) -> str:
        region = hold_of(bucket, own_hold)
        removal = removals().get(register_name(bucket, DELETION)) if region else None
        return own_hold if removal and _is_still_relevant(bucket, removal) else region

    return unless_approved


HELD_CHANGES = registers.Kind(SCOPE, HeldValue, apply=_apply)
