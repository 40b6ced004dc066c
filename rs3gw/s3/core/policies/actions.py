"""Which actions of policies an S3 operation needs."""

from functools import cache

from replication.core.setting_table import S3_APIS

# As in the service authorization reference of AWS. Other operations need the action of their name.
ACTIONS = {
    "CompleteMultipartUpload": "s3:PutObject",
    "CopyObject": "s3:PutObject",
    "CreateMultipartUpload": "s3:PutObject",
    "DeleteObjects": "s3:DeleteObject",
    "HeadBucket": "s3:ListBucket",
    "HeadObject": "s3:GetObject",
    "ListBuckets": "s3:ListAllMyBuckets",
    "ListMultipartUploads": "s3:ListBucketMultipartUploads",
    "ListObjects": "s3:ListBucket",
    "ListObjectVersions": "s3:ListBucketVersions",
    "ListParts": "s3:ListMultipartUploadParts",
    "PostObject": "s3:PutObject",
    "UploadPart": "s3:PutObject",
    "UploadPartCopy": "s3:PutObject",
    **{name: action for api in S3_APIS for name, action in api.actions().items()},
}
VERSION_ACTIONS = {
    "s3:DeleteObject": "s3:DeleteObjectVersion",
    "s3:DeleteObjectTagging": "s3:DeleteObjectVersionTagging",
    "s3:GetObject": "s3:GetObjectVersion",
    "s3:GetObjectAcl": "s3:GetObjectVersionAcl",
    "s3:GetObjectAttributes": "s3:GetObjectVersionAttributes",
    "s3:GetObjectTagging": "s3:GetObjectVersionTagging",
    "s3:GetObjectTorrent": "s3:GetObjectVersionTorrent",
    "s3:PutObjectAcl": "s3:PutObjectVersionAcl",
    "s3:PutObjectTagging": "s3:PutObjectVersionTagging",
}


@cache
def required_actions(operation: str, *, has_version: bool) -> tuple[str, ...]:
    """Return the actions of an operation; `has_version` when the request names a version."""
    actions = [ACTIONS.get(operation, f"s3:{operation}")]
    if operation == "GetObjectAttributes":
        actions.append("s3:GetObject")
    return tuple(VERSION_ACTIONS.get(a, a) if has_version else a for a in actions)
