"""Database models of replication."""

from replication.models.bandwidth import BandwidthLimit, LimitScope
from replication.models.config import BucketReplicationConfig
from replication.models.foreign import ForeignPart, ForeignUpload, RegionTest, UnconfirmedKey
from replication.models.guard import DeleteHold, HeldDelete, HoldState
from replication.models.healing import (
    DamagedBody,
    DropMark,
    HealingCount,
    HealingItem,
    ItemKind,
)
from replication.models.history import LinkSample, NodeSample, Span, ToldLinks
from replication.models.index_sums import IndexChange, IndexSum, IndexSumState
from replication.models.jobs import (
    OPEN_STATES,
    Comparison,
    CopyJob,
    CopyKind,
    DifferingKeys,
    HealingJob,
    Job,
    JobKind,
    JobState,
)
from replication.models.link import LinkCanary, LinkState, LinkTraffic, PeerLink
from replication.models.log import (
    AppliedActor,
    Delivery,
    DeliveryState,
    DestinationKind,
    Lane,
    LaneState,
    ReplicationEventRecord,
)
from replication.models.members import (
    BucketFarewell,
    Eviction,
    MemberFrontier,
    QuarantinedVersion,
    QuarantineOutcome,
    SkippedEvent,
    ToldArrival,
    UpkeepCount,
)
from replication.models.pairing import PairingInvite, RegionPairing
from replication.models.pauses import RulePause
from replication.models.region import Addressing, RegionKind, ReplicationRegion
from replication.models.register import Register, RegisterRevision
from replication.models.site_reports import SiteReport
from replication.models.tiers import StorageClass, UnusedCopy

__all__ = [
    "OPEN_STATES",
    "Addressing",
    "AppliedActor",
    "BandwidthLimit",
    "BucketFarewell",
    "BucketReplicationConfig",
    "Comparison",
    "CopyJob",
    "CopyKind",
    "DeleteHold",
    "DamagedBody",
    "Delivery",
    "DeliveryState",
    "DestinationKind",
    "DifferingKeys",
    "Eviction",
    "ForeignPart",
    "ForeignUpload",
    "DropMark",
    "HealingCount",
    "HeldDelete",
    "HoldState",
    "HealingItem",
    "HealingJob",
    "IndexChange",
    "IndexSum",
    "IndexSumState",
    "ItemKind",
    "Job",
    "JobKind",
    "JobState",
    "Lane",
    "LaneState",
    "LimitScope",
    "MemberFrontier",
    "QuarantineOutcome",
    "QuarantinedVersion",
    "LinkSample",
    "NodeSample",
    "Span",
    "LinkCanary",
    "LinkState",
    "LinkTraffic",
    "PairingInvite",
    "PeerLink",
    "RegionKind",
    "RegionPairing",
    "RegionTest",
    "Register",
    "RegisterRevision",
    "ReplicationEventRecord",
    "ReplicationRegion",
    "RulePause",
    "SiteReport",
    "SkippedEvent",
    "StorageClass",
    "ToldArrival",
    "ToldLinks",
    "UnconfirmedKey",
    "UnusedCopy",
    "UpkeepCount",
]
