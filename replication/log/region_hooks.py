"""Hooks through which the log reaches the code for other regions.

The log sends events between the members of this region. Rules and pairings decide what other
regions get and may send. The log does not know them, so `rs3gw.wiring` connects these slots to
`replication.regions`. A `str` argument is the name of a region.
"""

from collections.abc import Callable, Collection, Sequence
from typing import Protocol

from replication.core.events import ReplicationEvent
from replication.core.rules import Rule
from replication.log.core.batch_encoding import Batch, ItemResult
from rs3gw.common.slots import Slot
from rs3gw.storage.core.objects import Entry
from rs3gw.storage.disks.body_locations import Body
from rs3gw.storage.models import Bucket

Events = list[ReplicationEvent]


class Gate(Protocol):
    """The checks of one batch from another region. An `ItemResult` is a refusal."""

    def admit(self, event: ReplicationEvent) -> ReplicationEvent | ItemResult:
        """Return an event as it may be applied here, before the transaction."""

    def restore(self, events: Sequence[ReplicationEvent]) -> tuple[Events, list[ItemResult]]:
        """Write back the versions of undone deletes; return the other events, and the results."""

    def prove_corrections(
        self, events: Sequence[ReplicationEvent]
    ) -> tuple[Events, list[ItemResult]]:
        """Verify the events that claim to correct the wrong bytes of a protected version.

        Return the events that go on, and a "retry" result for each event whose bytes are still
        being compared. An event that is no proven correction goes on too, and `protect` judges it.
        """

    def hold_deletes(self, events: Sequence[ReplicationEvent]) -> tuple[Events, Events]:
        """Return the events to apply now, and the deletes that wait for a decision."""

    def protect(self, event: ReplicationEvent, bucket: Bucket) -> ReplicationEvent | ItemResult:
        """Check the change of a key against locks and history, in the transaction."""

    def protect_setting(self, event: ReplicationEvent) -> ItemResult | None:
        """Hold a change that would weaken the protection of a bucket, in the transaction."""

    def record_refusals(self) -> None:
        """Record the refusals for this region's operators, after the transaction."""


# The regions that share settings with this one.
regions_sharing_settings: Slot[[], Sequence[str]] = Slot()
# Returns a test of whether an event changes a setting that is shared with a region.
shared_event_filter: Slot[[str], Callable[[ReplicationEvent], bool]] = Slot()
# Returns those of the given bodies that belong to a version which the named region may read.
bodies_shared_with: Slot[[str, Collection[Body]], Collection[Body]] = Slot()
# Returns why this node cannot reach a paired region; "" if it can.
silence_of: Slot[[str], str] = Slot()
# Starts a job that copies everything to a region again.
start_resync: Slot[[str], object] = Slot()
# Returns a function of a bucket and its own write hold, which gives the hold that is in effect.
mirror_holds: Slot[[], Callable[[Bucket, str], str]] = Slot()
# Returns a function that decides the `mirror_reasons` of a bucket.
mirror_reasons: Slot[[], Callable[[Bucket], str]] = Slot()
# Raises an error if a bucket of this name must be created in another region.
check_new_bucket: Slot[[str], None] = Slot()
gate: Slot[[Batch, str], Gate] = Slot()
# Keeps what deletes that are marked `UNKEPT` are about to remove on this node.
keep_deleted: Slot[[Sequence[ReplicationEvent]], None] = Slot()
# In the transaction of a delete, given as its entry: keeps the version that it removes, if a
# destination is still owed that.
keep_unsent: Slot[[Bucket, Entry], None] = Slot()
# Before that transaction: fetches the bytes of such versions from storage classes. They are given
# by key and version id.
fetch_unsent: Slot[[Bucket, Sequence[tuple[str, str | None]]], None] = Slot()
# Called after this node has created a bucket.
bucket_created: Slot[[Bucket], None] = Slot()
# These raise an error if the acting person may not give a setting this text, or delete a bucket.
check_setting: Slot[[Bucket, str, str], None] = Slot()
check_deletion: Slot[[Bucket], None] = Slot()
# Given the rules of an event's bucket to a region, marks a change that only a mirror sends.
mark_if_mirrored: Slot[[ReplicationEvent, Sequence[Rule]], ReplicationEvent] = Slot()
