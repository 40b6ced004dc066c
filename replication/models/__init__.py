"""Declares the database tables of the Django app `replication`, with one module for each subject.

`log` has the events and the queues to other nodes, and `regions` and `rules` say what is copied
where. `census` and `healing` have the tables of `rs3gw.bodies`, which belong to this app too.
"""

from replication.models import register as register  # only the log may import its models
from replication.models.bandwidth_limit import BandwidthLimit, LimitScope
from replication.models.census import (
    BodyChange,
    BodyReport,
    BodySweep,
    CopyGroup,
    DeletedBody,
    MemberTable,
    RegionBody,
)
from replication.models.clock_reading import ClockReading
from replication.models.copy_comparisons import AcceptedDifference, ComparisonCursor
from replication.models.grants import ClaimedBucket, ReplicationGrant, Unsent
from replication.models.healing import (
    CheckedCode,
    DamagedBody,
    DropMark,
    HealingCount,
    HealingItem,
    ItemKind,
    ReplacedObject,
)
from replication.models.held_deletes import DeleteHold, HeldDelete, HoldState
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
from replication.models.link_history import LinkSample, NodeSample, Span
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
    AbsentChanges,
    BucketFarewell,
    Eviction,
    MemberFrontier,
    QuarantinedVersion,
    QuarantineOutcome,
    SkippedEvent,
    ToldArrival,
    UpkeepCount,
)
from replication.models.regions import (
    Addressing,
    BucketOpening,
    PairingInvite,
    Refusal,
    RefusalCause,
    RefusedBucket,
    RegionKind,
    RegionPairing,
    ReplicationRegion,
    SiteReport,
)
from replication.models.rules import BucketReplicationConfig, RulePause
from replication.models.s3_endpoints import ForeignPart, ForeignUpload, RegionTest, UnconfirmedKey
from replication.models.storage_classes import StorageClass, UnusedCopy
from replication.models.takeover import CheckStage, TakenBucket, TakenState, TakenVersion

__all__ = [
    "CheckStage",
    "TakenBucket",
    "TakenState",
    "TakenVersion",
    "OPEN_STATES",
    "Addressing",
    "AbsentChanges",
    "AppliedActor",
    "BandwidthLimit",
    "BucketFarewell",
    "BucketOpening",
    "BucketReplicationConfig",
    "ClaimedBucket",
    "ClockReading",
    "Comparison",
    "CopyJob",
    "CopyKind",
    "DamagedBody",
    "DeleteHold",
    "Delivery",
    "DeliveryState",
    "DestinationKind",
    "DifferingKeys",
    "CheckedCode",
    "DropMark",
    "Eviction",
    "ForeignPart",
    "ForeignUpload",
    "BodyChange",
    "BodyReport",
    "BodySweep",
    "CopyGroup",
    "DeletedBody",
    "MemberTable",
    "RegionBody",
    "HealingCount",
    "HealingItem",
    "HealingJob",
    "HeldDelete",
    "HoldState",
    "AcceptedDifference",
    "ComparisonCursor",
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
    "LinkCanary",
    "LinkSample",
    "LinkState",
    "LinkTraffic",
    "MemberFrontier",
    "NodeSample",
    "PairingInvite",
    "PeerLink",
    "QuarantineOutcome",
    "QuarantinedVersion",
    "Refusal",
    "RefusalCause",
    "RefusedBucket",
    "RegionKind",
    "RegionPairing",
    "RegionTest",
    "ReplacedObject",
    "ReplicationEventRecord",
    "ReplicationGrant",
    "ReplicationRegion",
    "RulePause",
    "SiteReport",
    "SkippedEvent",
    "Span",
    "StorageClass",
    "ToldArrival",
    "UnconfirmedKey",
    "Unsent",
    "UnusedCopy",
    "UpkeepCount",
]
