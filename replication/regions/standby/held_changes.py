"""Changes from a mirror's other region that take effect here only if an admin approves them.

Each is a register of this region's nodes, which no other region can write. A bucket has at most one
of each kind, except for locks: a later change replaces an earlier one, and has another ID.
"""

import functools
from collections.abc import Iterator
from dataclasses import dataclass, replace
from datetime import datetime
from typing import cast

from replication.core.events import ReplicationEvent
from replication.log import bucket_state, registers, write_holds
from replication.log.writes.register_writes import write_register
from replication.regions.agreed import held_change_values, mirror_terms
from replication.regions.agreed.held_change_values import (
    Details,
    HeldValue,
    any_held_change,
    register_name,
)
from rs3gw.common import cache, clock, hlc
from rs3gw.common.crypto import named_keys
from rs3gw.storage import selectors
from rs3gw.storage.models import Bucket

DELETION, LIFECYCLE, LOCK = held_change_values.DELETION, "lifecycle", "lock"
KEY_DELETION = "key_deletion"
WAITING, APPROVED, REJECTED = "waiting", "approved", "rejected"
DELETION_DESCRIPTION = "Remove the copy of this bucket. The original was deleted."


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
    encryption_key: str = ""

    @property
    def subject(self) -> str:
        return self.bucket or f"encryption key {self.encryption_key}"


@dataclass(frozen=True, slots=True)
class Stored:
    """A held change with its register and its bucket."""

    name: str
    value: HeldValue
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
        value: HeldValue = {**self.value, "state": state, "decided_by": author}
        write_register(HELD_CHANGES, self.name, value, author=author)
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
        details = Details(
            region=region, author=author, description=description, event=event.to_wire()
        )
        store(bucket, kind, event.hlc, details)


def store(bucket: Bucket, kind: str, changed_hlc: int, details: Details) -> None:
    """Store a held change, unless it or a later one is stored."""
    place = f"{kind}/{details['subject']}" if kind == LOCK else kind
    known = read(bucket, place)
    if known is None or (known["hlc"] < changed_hlc and kind != LOCK):
        value: HeldValue = {
            **cast("HeldValue", details),
            "kind": kind,
            "hlc": changed_hlc,
            "state": WAITING,
            "incarnation": str(bucket.incarnation),
        }
        write_register(HELD_CHANGES, register_name(bucket, place), value, author=value["region"])


def read(bucket: Bucket, kind: str) -> HeldValue | None:
    """Return a bucket's latest held change of a kind, even if it no longer matters."""
    value = HELD_CHANGES.read(register_name(bucket, kind))
    return value if value and _is_for_this_incarnation(bucket, value) else None


def _is_for_this_incarnation(bucket: Bucket, value: HeldValue) -> bool:
    """Return whether a change was held for this bucket, not for an earlier one of its name."""
    generations = bucket_state.undeleted_generations(bucket)
    return any(str(one.incarnation) == value["incarnation"] for one in generations)


def setting_hlc(bucket: Bucket, name: str) -> int:
    """Return the time of the change that a bucket's setting has its value from; 0 if none."""
    last = setting_write(bucket, name)
    return last.hlc if last else 0


def setting_write(bucket: Bucket, name: str) -> registers.Write[registers.SettingValue] | None:
    """Return the write that decides a bucket's setting, even if it unsets it."""
    return registers.settings_of(*bucket_state.undeleted_generations(bucket)).last_write(name)


def created_hlc(bucket: Bucket, deletion: HeldValue) -> int:
    """Return when the original of a copy with a held deletion was last created."""
    generations = bucket_state.undeleted_generations(bucket)
    return max(deletion.get("created_hlc", 0), *(one.create_hlc for one in generations))


def record_creation(bucket: Bucket, event: ReplicationEvent, *, region: str) -> None:
    """End a held deletion, because a region that did not make the bucket has created it again."""
    deletion = read(bucket, DELETION)
    if deletion is not None and created_hlc(bucket, deletion) < event.hlc:
        value: HeldValue = {**deletion, "created_hlc": event.hlc}
        write_register(HELD_CHANGES, register_name(bucket, DELETION), value, author=region)


def _is_still_relevant(bucket: Bucket, value: HeldValue) -> bool:
    """Return whether a change has neither taken effect nor been replaced by a later one."""
    kind, changed_hlc = value["kind"], value["hlc"]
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


def of_key(held: named_keys.HeldDeletion) -> HeldChange:
    return HeldChange(
        id=held.id,
        bucket="",
        encryption_key=held.key,
        region=held.region,
        kind=KEY_DELETION,
        description="Erase this key when its wait ends. The objects and backups that its page "
        f"lists are then lost. {held.reason if held.state == WAITING else ''}".strip(),
        author=held.author,
        changed_at=clock.from_ms(held.asked_ms),
        state=held.state,
        decided_by=held.decided_by,
    )


def list_changes() -> list[HeldChange]:
    changes = [one.change for one in stored_changes()]
    if named_keys.exist():
        changes += map(of_key, named_keys.service().held_deletions())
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
    def removals() -> dict[str, HeldValue | None]:
        # Each new copy asks, and most regions hold no change.
        if not any_held_change():
            return {}
        approved = HELD_CHANGES.current(value__kind=DELETION, value__state=APPROVED)
        return {one.name: one.value for one in approved}

    def unless_approved(bucket: Bucket, own_hold: str) -> str:
        region = hold_of(bucket, own_hold)
        removal = removals().get(register_name(bucket, DELETION)) if region else None
        return own_hold if removal and _is_still_relevant(bucket, removal) else region

    return unless_approved


HELD_CHANGES = replace(held_change_values.HELD_CHANGES, apply=_apply)
