"""The function of each S3 operation."""

from collections.abc import Callable, Mapping

from django.http.response import HttpResponseBase

from rs3gw.s3 import team_buckets
from rs3gw.s3.buckets import control_tags, policies_and_acls
from rs3gw.s3.buckets import operations as buckets
from rs3gw.s3.objects import (
    copy,
    delete,
    form_upload,
    list_operations,
    multipart,
    put,
    read,
    tags_locks_and_acls,
)
from rs3gw.s3.request import S3Request
from rs3gw.s3.setting_handlers import handlers

Operation = Callable[[S3Request], HttpResponseBase]

OPERATIONS: Mapping[str, Operation] = {
    "AbortMultipartUpload": multipart.abort_upload,
    "CompleteMultipartUpload": multipart.complete_upload,
    "CopyObject": copy.copy_object,
    "CreateBucket": team_buckets.create_bucket,
    "CreateMultipartUpload": multipart.create_upload,
    "DeleteBucket": team_buckets.delete_bucket,
    "DeleteObject": delete.delete_object,
    "DeleteObjects": delete.delete_objects,
    "DeleteObjectTagging": tags_locks_and_acls.delete_tagging,
    "GetBucketLocation": buckets.get_location,
    "GetBucketPolicyStatus": policies_and_acls.get_policy_status,
    "GetObject": read.get_object,
    "GetObjectAcl": tags_locks_and_acls.get_object_acl,
    "GetObjectAttributes": read.get_attributes,
    "GetObjectLegalHold": tags_locks_and_acls.get_legal_hold,
    "GetObjectRetention": tags_locks_and_acls.get_retention,
    "GetObjectTagging": tags_locks_and_acls.get_tagging,
    "GetObjectTorrent": read.get_torrent,
    "HeadBucket": buckets.head_bucket,
    "HeadObject": read.head_object,
    "ListBuckets": list_operations.list_buckets,
    "ListMultipartUploads": multipart.list_uploads,
    "ListObjects": list_operations.list_objects,
    "ListObjectVersions": list_operations.list_versions,
    "ListParts": multipart.list_parts,
    "ListTagsForResource": control_tags.list_tags,
    "PostObject": form_upload.post_object,
    "PutObject": put.put_object,
    "PutObjectAcl": tags_locks_and_acls.put_object_acl,
    "PutObjectLegalHold": tags_locks_and_acls.put_legal_hold,
    "PutObjectRetention": tags_locks_and_acls.put_retention,
    "PutObjectTagging": tags_locks_and_acls.put_tagging,
    "RestoreObject": read.restore_object,
    "TagResource": control_tags.add_tags,
    "UntagResource": control_tags.remove_tags,
    "UploadPart": multipart.put_part,
    "UploadPartCopy": multipart.copy_part,
    **{name: run for one in handlers.ALL.values() for name, run in one.s3_operations().items()},
}
