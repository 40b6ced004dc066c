"""Limits what lifecycle rules from a mirror's other region delete here after a fail-over.

While that region was main, its deletes had to pass the safety limit of this one. Its rules must not
get around that limit by running here.
"""

from functools import cached_property

from replication.log import bucket_state
from replication.log.writes.bucket_writes import setting_scope
from replication.models import AppliedActor, DeleteHold, HoldState, Register
from replication.regions import mirror_terms
from replication.regions.delete_guard import delete_counts
from replication.regions.standby import held_changes
from replication.regions.standby.held_changes import APPROVED, DELETION, LIFECYCLE
from rs3gw.storage.core.objects import Entry
from rs3gw.storage.core.version_at_time import History
from rs3gw.storage.models import Bucket, ObjectState, ObjectVersion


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
        was_deleted = held_changes.read(bucket, DELETION) is not None
        self._keeps_until_hlc = held_changes.created_hlc(bucket) if was_deleted else 0
        self.is_stopped = held_changes.is_original_deleted(bucket) or self._waits_for_admin()

    def admit(self, entry: Entry) -> bool:
        """Return whether a version may be deleted, and count it."""
        if self.is_stopped or entry.hlc < self._keeps_until_hlc:
            return False
        if self._source is None or not self._allowed or self._deleted < self._allowed:
            self._deleted += 1
            return True
        rules, region = self._source
        description = (
            f"Let its lifecycle rules delete more than {self._allowed:,} objects or versions at a "
            "time. They are stopped."
        )
        details = {"region": region, "author": rules.author, "description": description}
        held_changes.store(self._bucket, LIFECYCLE, rules.hlc, details)
        self.is_stopped = True
        return False

    @cached_property
    def _allowed(self) -> int:
        """The safety limit; 0 if it is off."""
        limits = delete_counts.limits_of(self._bucket)
        live = ObjectVersion.objects.filter(
            bucket=self._bucket, is_latest=True, state=ObjectState.LIVE
        )
        return limits.allowed(live.count()) if limits.count else 0

    def _waits_for_admin(self) -> bool:
        if self._source is None:
            return False
        rules, region = self._source
        held = held_changes.read(self._bucket, LIFECYCLE)
        if held is not None and held["hlc"] >= rules.hlc:
            return True
        holds = DeleteHold.objects.filter(bucket=self._bucket.name, region=region)
        return holds.filter(state=HoldState.HELD, is_outgoing=False).exists()


def _unapproved_rules(bucket: Bucket) -> tuple[Register, str] | None:
    """Return the newest setting that deletes and came from another region, and that region."""
    names = ["lifecycle", *(["history"] * History.from_text(bucket.history).delete_older)]
    scopes = list(map(setting_scope, bucket_state.undeleted_generations(bucket)))
    found = Register.objects.filter(scope__in=scopes, name__in=names).order_by("hlc")
    in_effect = {row.name: row for row in found}
    held = held_changes.read(bucket, LIFECYCLE)
    approved_hlc = held["hlc"] if held and held["state"] == APPROVED else 0
    for row in sorted(in_effect.values(), key=lambda row: -row.hlc):
        writer = AppliedActor.objects.filter(actor=row.actor, is_remote=True).first()
        if writer is not None and not row.is_deleted and row.hlc > approved_hlc:
            # Ending the mirror must not lift the limit.
            mirrors = mirror_terms.ever_with(writer.region)
            return (row, writer.region) if mirrors or mirror_terms.active() else None
    return None
