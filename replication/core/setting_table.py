"""The table of bucket settings: where each one holds, and its names in S3 and in MinIO's export.

Replication and the S3 routes read it, so it contains data only. The parser, form and summary of a
setting are in `rs3gw/s3/setting_handlers/<name>_setting.py`.
"""

from dataclasses import dataclass
from enum import Enum, auto


class Scope(Enum):
    """Where a change of a setting applies."""

    # Only on the node that received the request.
    NODE = auto()
    # On all nodes of the region. It is neither sent to other regions nor accepted from them.
    REGION = auto()
    # Also in the bucket's copies. A destination bucket that is not a copy keeps its own setting.
    COPIES = auto()
    # Also in the bucket's copies, and in the account's other buckets that its rules write to.
    DESTINATIONS = auto()


class Standby(Enum):
    """How a setting must be configured on a standby."""

    SAME = auto()
    # The same value, but a weaker one must not reach it without approval there.
    SAME_UNLESS_WEAKER = auto()
    # The same value, without effect while another region is the main one.
    SAME_BUT_INACTIVE = auto()
    OWN = auto()


@dataclass(frozen=True, slots=True)
class S3Api:
    """A setting's query parameter and operations in S3; "" for an operation that is not served.

    Attributes:
        action: The policy actions are `s3:Get<action>` and, also for DELETE, `s3:Put<action>`.
            "" if each operation needs the action of its own name.
    """

    parameter: str
    get: str
    put: str = ""
    delete: str = ""
    action: str = ""

    def operations(self) -> dict[str, str]:
        """Return the name of each operation by its HTTP method."""
        names = {"GET": self.get, "PUT": self.put, "DELETE": self.delete}
        return {method: name for method, name in names.items() if name}

    def actions(self) -> dict[str, str]:
        """Return the policy action of each operation, unless that is its own name."""
        return {
            name: f"s3:{'Get' if method == 'GET' else 'Put'}{self.action}"
            for method, name in self.operations().items()
            if self.action
        }


def _s3(parameter: str, noun: str, *, can_delete: bool = True, action: str = "") -> S3Api:
    delete = f"Delete{noun}" if can_delete else ""
    return S3Api(parameter, f"Get{noun}", f"Put{noun}", delete, action)


@dataclass(frozen=True, slots=True, kw_only=True)
class BucketSetting:
    """One setting of a bucket.

    Attributes:
        name: Its name in the database, between nodes, in REST and in the configuration file.
        why_local: Why a change is not sent to other regions, for the admin's pages.
        only_sent_value: If set, every other value stays in the region.
        noun: What messages call it, if not by its name.
        column: A column of the bucket's row that repeats its value, for SQL queries. Requests do
            not need one: they read `rs3gw.s3.bucket_settings`.
        grants_access: Whether a copy drops it when the bucket is deleted and created again.
        outlives_bucket: Whether the same account's next bucket of this name gets it.
        minio_file: Its file in MinIO's export of a bucket.
        protects_objects: Whether an import that cannot set it must not copy the objects.
    """

    name: str
    scope: Scope
    standby: Standby
    why_local: str = ""
    only_sent_value: str = ""
    noun: str = ""
    s3: S3Api | None = None
    column: str = ""
    grants_access: bool = False
    outlives_bucket: bool = False
    minio_file: str = ""
    protects_objects: bool = False

    def __post_init__(self) -> None:
        if bool(self.why_local) != (self.is_local or bool(self.only_sent_value)):
            raise ValueError(f"{self.name}: give why_local if, and only if, changes can stay here")

    @property
    def is_local(self) -> bool:
        """Whether replication rules never send it."""
        return self.scope in (Scope.NODE, Scope.REGION)

    @property
    def label(self) -> str:
        return self.noun or self.name.replace("_", " ")


# In the order in which several settings are applied: some need earlier ones.
_ROWS = (
    BucketSetting(
        name="history",
        # No other region may end this protection.
        scope=Scope.REGION,
        standby=Standby.SAME_UNLESS_WEAKER,
        why_local="each region sets how long it keeps history",
        column="history",
    ),
    BucketSetting(
        name="versioning",
        scope=Scope.DESTINATIONS,
        standby=Standby.SAME_UNLESS_WEAKER,
        only_sent_value="Enabled",
        why_local="versioning is suspended only in the region where that was requested",
        s3=_s3("versioning", "BucketVersioning", can_delete=False),
        column="versioning",
        minio_file="versioning.xml",
        protects_objects=True,
    ),
    BucketSetting(
        name="object_lock",
        scope=Scope.COPIES,
        standby=Standby.SAME_UNLESS_WEAKER,
        noun="Object Lock configuration",
        s3=_s3(
            "object-lock",
            "ObjectLockConfiguration",
            can_delete=False,
            action="BucketObjectLockConfiguration",
        ),
        minio_file="object-lock.xml",
        protects_objects=True,
    ),
    BucketSetting(
        name="encryption",
        scope=Scope.DESTINATIONS,
        standby=Standby.SAME,
        s3=_s3("encryption", "BucketEncryption", action="EncryptionConfiguration"),
        minio_file="bucket-encryption.xml",
        protects_objects=True,
    ),
    BucketSetting(
        name="tagging",
        scope=Scope.DESTINATIONS,
        standby=Standby.SAME,
        s3=_s3("tagging", "BucketTagging", action="BucketTagging"),
        minio_file="tagging.xml",
    ),
    BucketSetting(
        name="quota",
        # Each region has disks of its own.
        scope=Scope.REGION,
        standby=Standby.SAME,
        why_local="each region sets its own quotas",
        column="quota",
        minio_file="quota.json",
    ),
    BucketSetting(
        name="lifecycle",
        # These rules delete objects.
        scope=Scope.REGION,
        standby=Standby.SAME_BUT_INACTIVE,
        why_local="a bucket's lifecycle rules stay in their region",
        s3=S3Api(
            "lifecycle",
            "GetBucketLifecycleConfiguration",
            "PutBucketLifecycleConfiguration",
            "DeleteBucketLifecycle",
            action="LifecycleConfiguration",
        ),
        minio_file="lifecycle.xml",
    ),
    BucketSetting(
        name="conflict_resolution",
        scope=Scope.DESTINATIONS,
        standby=Standby.SAME,
        column="resolution",
    ),
    BucketSetting(name="backpressure", scope=Scope.DESTINATIONS, standby=Standby.SAME),
    BucketSetting(
        name="delete_guard",
        # It protects a region from the deletes of others.
        scope=Scope.REGION,
        standby=Standby.SAME_UNLESS_WEAKER,
        why_local="each region sets its own safety limit for deletes",
    ),
    BucketSetting(
        name="remote_copy",
        scope=Scope.REGION,
        standby=Standby.OWN,
        why_local="each region decides which of its buckets need a copy",
    ),
    BucketSetting(
        name="public_access_block",
        scope=Scope.COPIES,
        standby=Standby.SAME,
        s3=_s3("publicAccessBlock", "PublicAccessBlock", action="BucketPublicAccessBlock"),
    ),
    BucketSetting(
        name="public_access_lock", scope=Scope.COPIES, standby=Standby.SAME, outlives_bucket=True
    ),
    BucketSetting(
        name="policy",
        scope=Scope.COPIES,
        standby=Standby.SAME,
        s3=_s3("policy", "BucketPolicy"),
        grants_access=True,
        minio_file="policy.json",
    ),
    BucketSetting(
        name="cors",
        scope=Scope.DESTINATIONS,
        standby=Standby.SAME,
        s3=_s3("cors", "BucketCors", action="BucketCORS"),
        minio_file="cors.xml",
    ),
    BucketSetting(
        name="ownership",
        scope=Scope.COPIES,
        standby=Standby.SAME,
        noun="object ownership",
        s3=_s3("ownershipControls", "BucketOwnershipControls", action="BucketOwnershipControls"),
    ),
    BucketSetting(
        name="acl",
        scope=Scope.COPIES,
        standby=Standby.SAME,
        noun="access control list",
        s3=_s3("acl", "BucketAcl", can_delete=False),
        grants_access=True,
    ),
    BucketSetting(
        name="logging",
        # It names another bucket of the region.
        scope=Scope.REGION,
        standby=Standby.SAME_BUT_INACTIVE,
        why_local="access logs are set up in each region",
        s3=_s3("logging", "BucketLogging", can_delete=False),
    ),
    BucketSetting(
        name="notification",
        # It names targets of the region.
        scope=Scope.REGION,
        standby=Standby.SAME_BUT_INACTIVE,
        why_local="notifications are set up in each region",
        s3=_s3(
            "notification",
            "BucketNotificationConfiguration",
            can_delete=False,
            action="BucketNotification",
        ),
        column="notification",
        minio_file="notification.xml",
    ),
    BucketSetting(
        name="replication",
        # It describes the rules, which lead elsewhere in another region.
        scope=Scope.REGION,
        standby=Standby.OWN,
        why_local="a bucket's replication document stays in the region of its rules",
        s3=_s3("replication", "BucketReplication", action="ReplicationConfiguration"),
        minio_file="replication.xml",
    ),
    # These two features are always off. S3 clients get the response that says so.
    BucketSetting(
        name="accelerate",
        scope=Scope.DESTINATIONS,
        standby=Standby.SAME,
        s3=S3Api(
            "accelerate", "GetBucketAccelerateConfiguration", action="AccelerateConfiguration"
        ),
    ),
    BucketSetting(
        name="request_payment",
        scope=Scope.DESTINATIONS,
        standby=Standby.SAME,
        s3=_s3("requestPayment", "BucketRequestPayment", can_delete=False),
    ),
    BucketSetting(
        name="website",
        scope=Scope.COPIES,
        standby=Standby.SAME,
        s3=_s3("website", "BucketWebsite"),
        grants_access=True,
    ),
    BucketSetting(
        name="website_domain",
        # An account's rule must not claim a name in another region.
        scope=Scope.REGION,
        standby=Standby.SAME,
        why_local="the admins of each region assign its domains",
        grants_access=True,
    ),
    # Last, because afterwards other nodes may have to confirm each change of a setting.
    BucketSetting(name="consistency", scope=Scope.DESTINATIONS, standby=Standby.SAME),
)
SETTINGS = {row.name: row for row in _ROWS}
S3_APIS = [row.s3 for row in _ROWS if row.s3]
LASTING_SETTINGS = [row.name for row in _ROWS if row.outlives_bucket]
# These decide who may read a bucket.
ACCESS_SETTINGS = ("policy", "acl", "ownership", "public_access_block")
