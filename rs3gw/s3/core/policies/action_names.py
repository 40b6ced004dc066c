"""The actions that policies can name: those of S3 and STS in Amazon's authorization reference."""

from collections.abc import Iterator
from dataclasses import dataclass
from functools import lru_cache
from typing import Literal

from replication.core.setting_table import S3_APIS
from rs3gw.s3.core.policies.wildcard import compile_pattern, no_variables

Scope = Literal["object", "bucket", "account"]


@dataclass(frozen=True, slots=True)
class Action:
    """One action.

    Attributes:
        scope: The kind of its resource; "account" for all that no bucket policy can cover.
        is_served: Whether any request here needs it.
    """

    name: str
    scope: Scope
    is_served: bool


def _define_actions(
    service: str, scope: Scope, names: str, *, is_served: bool = True
) -> Iterator[Action]:
    return (Action(f"{service}:{name}", scope, is_served) for name in names.split())


_LISTED = (
    *_define_actions(
        "s3", "object",
        """
        AbortMultipartUpload BypassGovernanceRetention DeleteObject DeleteObjectTagging
        DeleteObjectVersion DeleteObjectVersionTagging GetObject GetObjectAcl GetObjectAttributes
        GetObjectLegalHold GetObjectRetention GetObjectTagging GetObjectTorrent GetObjectVersion
        GetObjectVersionAcl GetObjectVersionAttributes GetObjectVersionForReplication
        GetObjectVersionTagging GetObjectVersionTorrent ListMultipartUploadParts PutObject
        PutObjectAcl PutObjectLegalHold PutObjectRetention PutObjectTagging PutObjectVersionAcl
        PutObjectVersionTagging ReplicateDelete ReplicateObject RestoreObject
        """,
    ),
    *_define_actions(
        "s3", "bucket",
        """
        DeleteBucket GetBucketLocation GetBucketPolicyStatus ListBucket ListBucketMultipartUploads
        ListBucketVersions ListTagsForResource TagResource UntagResource
        """,
    ),
    *_define_actions(
        "s3", "account",
        """
        CreateBucket ListAllMyBuckets
        """,
    ),
    *_define_actions(
        "s3", "object",
        """
        DeleteObjectAnnotation DeleteObjectVersionAnnotation GetObjectAnnotation
        GetObjectVersionAnnotation GetObjectVersionAnnotationForReplication InitiateReplication
        ListObjectAnnotations ListObjectVersionAnnotations ObjectOwnerOverrideToBucketOwner
        PutObjectAnnotation PutObjectVersionAnnotation ReplicateObjectAnnotation ReplicateTags
        UpdateObjectEncryption
        """,
        is_served=False,
    ),
    *_define_actions(
        "s3", "bucket",
        """
        AllowVendedLogDeliveryForResource CreateBucketMetadataTableConfiguration
        DeleteBucketMetadataTableConfiguration GetAnalyticsConfiguration GetBucketAbac
        GetBucketMetadataTableConfiguration GetIntelligentTieringConfiguration
        GetInventoryConfiguration GetMetricsConfiguration PauseReplication
        PutAccelerateConfiguration PutAnalyticsConfiguration PutBucketAbac
        PutIntelligentTieringConfiguration PutInventoryConfiguration PutMetricsConfiguration
        UpdateBucketMetadataAnnotationTableConfiguration
        UpdateBucketMetadataInventoryTableConfiguration
        UpdateBucketMetadataJournalTableConfiguration
        """,
        is_served=False,
    ),
    *_define_actions(
        "s3", "account",
        """
        AssociateAccessGrantsIdentityCenter CreateAccessGrant CreateAccessGrantsInstance
        CreateAccessGrantsLocation CreateAccessPoint CreateAccessPointForObjectLambda CreateJob
        CreateMultiRegionAccessPoint CreateStorageLensGroup DeleteAccessGrant
        DeleteAccessGrantsInstance DeleteAccessGrantsInstanceResourcePolicy
        DeleteAccessGrantsLocation DeleteAccessPoint DeleteAccessPointForObjectLambda
        DeleteAccessPointPolicy DeleteAccessPointPolicyForObjectLambda DeleteJobTagging
        DeleteMultiRegionAccessPoint DeleteStorageLensConfiguration
        DeleteStorageLensConfigurationTagging DeleteStorageLensGroup DescribeJob
        DescribeMultiRegionAccessPointOperation DissociateAccessGrantsIdentityCenter GetAccessGrant
        GetAccessGrantsInstance GetAccessGrantsInstanceForPrefix
        GetAccessGrantsInstanceResourcePolicy GetAccessGrantsLocation GetAccessPoint
        GetAccessPointConfigurationForObjectLambda GetAccessPointForObjectLambda
        GetAccessPointPolicy GetAccessPointPolicyForObjectLambda GetAccessPointPolicyStatus
        GetAccessPointPolicyStatusForObjectLambda GetAccountPublicAccessBlock GetDataAccess
        GetJobTagging GetMultiRegionAccessPoint GetMultiRegionAccessPointPolicy
        GetMultiRegionAccessPointPolicyStatus GetMultiRegionAccessPointRoutes
        GetStorageLensConfiguration GetStorageLensConfigurationTagging GetStorageLensDashboard
        GetStorageLensGroup ListAccessGrants ListAccessGrantsInstances ListAccessGrantsLocations
        ListAccessPoints ListAccessPointsForObjectLambda ListCallerAccessGrants ListJobs
        ListMultiRegionAccessPoints ListStorageLensConfigurations ListStorageLensGroups
        PutAccessGrantsInstanceResourcePolicy PutAccessPointConfigurationForObjectLambda
        PutAccessPointPolicy PutAccessPointPolicyForObjectLambda PutAccessPointPublicAccessBlock
        PutAccountPublicAccessBlock PutJobTagging PutMultiRegionAccessPointPolicy
        PutStorageLensConfiguration PutStorageLensConfigurationTagging
        SubmitMultiRegionAccessPointRoutes UpdateAccessGrantsLocation UpdateJobPriority
        UpdateJobStatus UpdateStorageLensGroup
        """,
        is_served=False,
    ),
    *_define_actions(
        "sts", "account",
        """
        AssumeRole AssumeRoleWithWebIdentity GetCallerIdentity GetSessionToken
        """,
    ),
    *_define_actions(
        "sts", "account",
        """
        AssumeRoleWithSAML AssumeRoot DecodeAuthorizationMessage GetAccessKeyInfo
        GetDelegatedAccessToken GetFederationToken GetServiceBearerToken GetWebIdentityToken
        SetContext SetSourceIdentity TagGetWebIdentityToken TagSession
        """,
        is_served=False,
    ),
)  # fmt: skip
_SETTING_ACTIONS = [
    Action(api.actions().get(operation, f"s3:{operation}"), "bucket", is_served=True)
    for api in S3_APIS
    for operation in api.operations().values()
]
# The action of a new bucket setting replaces its entry as not served.
_BY_NAME = {action.name.lower(): action for action in (*_LISTED, *_SETTING_ACTIONS)}
KNOWN: tuple[Action, ...] = tuple(_BY_NAME.values())


def find(name: str) -> Action | None:
    """Return the action of a name in any case."""
    return _BY_NAME.get(name.lower())


@lru_cache(maxsize=2048)
def matching_actions(pattern: str) -> tuple[Action, ...]:
    """Return the actions that a name or a pattern with wildcards matches."""
    compiled = compile_pattern(pattern.lower(), variables=False)
    if compiled.is_fixed:
        return (action,) if (action := find(pattern)) else ()
    return tuple(one for name, one in _BY_NAME.items() if compiled.matches(name, no_variables))
