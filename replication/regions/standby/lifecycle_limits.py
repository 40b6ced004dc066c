"""Limits what lifecycle rules from a mirror's other region delete here after a fail-over.

While that region was main, its deletes had to pass the safety limit of this one. Its rules must not
get around that limit by running here.
"""

from functools import cached_property
from typing import NamedTuple

from django.conf import settings

from replication.log.registers import SettingValue, Write
from replication.models import AppliedActor, DeleteHold, HoldState
from replication.regions.agreed import lost_changes, mirror_terms, region_identity, rollback_records
from replication.regions.agreed.held_change_values import Details
from replication.regions.delete_guard import delete_counts
from replication.regions.standby import held_changes
from replication.regions.standby.held_changes import APPROVED, DELETION, LIFECYCLE
from rs3gw.common import hlc
from rs3gw.storage import usage
from rs3gw.storage.core.objects import Entry
from rs3gw.storage.core.version_at_time import History
from rs3gw.storage.models import Bucket

FOR_COPY = (
    "Run the lifecycle rules that were set here before the mirror began. Their deletes now reach "
    "the original too."
)


class _Rules(NamedTuple):
    """A setting that deletes; `is_for_copy` if it was set here for a copy, before its mirror."""

    write: Write[SettingValue]
    region: str
    is_for_copy: bool


class ExpiryLimit:
    """Counts the deletes of one lifecycle run in one bucket.

    Attributes:
        is_stopped: Whether nothing more may be deleted until an admin has decided.
    """

    def __init__(self, bucket: Bucket) -> None:
        self._bucket = bucket
        self._deleted = 0
        self._source = _unapproved_rules(bucket)
        # The copy of a bucket that was created again still has the objects of the deleted one.
        deletion = held_changes.read(bucket, DELETION)
        self._keeps_until_hlc = held_changes.created_hlc(bucket, deletion) if deletion else 0
        # The rules of a backup may have been removed since.
        is_outdated = bool(rollback_records.open_records()) or any(
            map(lost_changes.is_refilling_here, mirror_terms.mirrors_with_bucket(bucket))
        )
        self.is_stopped = (
            is_outdated or held_changes.is_original_deleted(bucket) or self._waits_for_admin()
        )

    def admit(self, entry: Entry) -> bool:
        """Return whether a version may be deleted, and count it."""
        if self.is_stopped or entry.hlc < self._keeps_until_hlc:
            return False
        if self._source is not None and self._source.is_for_copy:
            self._stop(self._source, FOR_COPY)
        elif self._source is not None and 0 < self._allowed <= self._deleted:
            description = (
                f"Let its lifecycle rules delete more than {self._allowed:,} objects or versions "
                "at a time. They are stopped."
            )
            self._stop(self._source, description)
        self._deleted += 1
        return not self.is_stopped

    def _stop(self, rules: _Rules, description: str) -> None:
        details = Details(region=rules.region, author=rules.write.author, description=description)
        held_changes.store(self._bucket, LIFECYCLE, rules.write.hlc, details)
        self.is_stopped = True

    @cached_property
    def _allowed(self) -> int:
        """The safety limit; 0 if it is off."""
        limits = delete_counts.bucket_limits(self._bucket)
        return limits.allowed(usage.of_bucket(self._bucket).object_count) if limits.count else 0

    def _waits_for_admin(self) -> bool:
        if self._source is None:
            return False
        rules, region, _ = self._source
        held = held_changes.read(self._bucket, LIFECYCLE)
        if held is not None and held["hlc"] >= rules.hlc:
            return True
        holds = DeleteHold.objects.filter(bucket=self._bucket.name, region=region)
        return holds.filter(state=HoldState.HELD, is_outgoing=False).exclude(node_id="").exists()


def _unapproved_rules(bucket: Bucket) -> _Rules | None:
    """Return the newest setting that deletes, and that needs an approval to do so freely."""
    names = ["lifecycle"]
    if History.from_text(bucket.history).delete_older:
        names.append("history")
    found = filter(None, (held_changes.setting_write(bucket, name) for name in names))
    held = held_changes.read(bucket, LIFECYCLE)
    approved_hlc = held["hlc"] if held and held["state"] == APPROVED else 0
    for row in sorted(found, key=lambda row: -row.hlc):
        if row.is_deleted or row.hlc <= approved_hlc:
            continue
        writer = AppliedActor.objects.filter(actor=row.actor, is_remote=True).first()
        # Ending the mirror must not lift the limit.
        if writer and (
            mirror_terms.active_mirrors() or mirror_terms.mirror_history_with(writer.region)
        ):
            return _Rules(row, writer.region, is_for_copy=False)
        if region_identity.load_own().has_lost(row.stamp):
            # They have come back from the other region.
            for mirror in mirror_terms.accepted_mirror_history():
                return _Rules(row, mirror.region, is_for_copy=False)
        accepted = (
            one
            for one in mirror_terms.mirrors_with_bucket(bucket)
            if not mirror_terms.roles(one).has_originals
        )
        starts_ms = (mirror_terms.counts_since_ms(one, bucket) for one in accepted)
        if not writer and any(row.hlc < hlc.pack(since_ms) for since_ms in starts_ms):
            return _Rules(row, settings.RS3GW_REGION, is_for_copy=True)
    return None
