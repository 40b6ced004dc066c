"""The function of each S3 operation."""

from collections.abc import Callable, Mapping

from django.http.response import HttpResponseBase

from rs3gw.s3.buckets import operations as buckets
from rs3gw.s3.buckets import permissions
from rs3gw.s3.objects import attributes, copy, delete, form_upload, listing, multipart, put, read
from rs3gw.s3.request import S3Request
from rs3gw.s3.setting_handlers import handlers

Operation = Callable[[S3Request], HttpResponseBase]

OPERATIONS: Mapping[str, Operation] = {
    "AbortMultipartUpload": multipart.abort,
    "CompleteMultipartUpload": multipart.complete,
    "CopyObject": copy.copy_object,
    "CreateBucket": buckets.create,
    "CreateMultipartUpload": multipart.create,
    "DeleteBucket": buckets.delete,
    "DeleteObject": delete.delete_object,
    "DeleteObjects": delete.delete_objects,
    "DeleteObjectTagging": attributes.delete_tagging,
    "GetBucketLocation": buckets.get_location,
    "GetBucketPolicyStatus": permissions.get_policy_status,
    "GetObject": read.get_object,
    "GetObjectAcl": attributes.get_object_acl,
    "GetObjectAttributes": read.get_attributes,
    "GetObjectLegalHold": attributes.get_legal_hold,
    "GetObjectRetention": attributes.get_retention,
    "GetObjectTagging": attributes.get_tagging,
    "GetObjectTorrent": read.get_torrent,
    "HeadBucket": buckets.head,
    "HeadObject": read.head_object,
    "ListBuckets": listing.list_buckets,
    "ListMultipartUploads": multipart.list_uploads,
    "ListObjects": listing.list_objects,
    "ListObjectVersions": listing.list_versions,
    "ListParts": multipart.list_parts,
    "PostObject": form_upload.post_object,
    "PutObject": put.put_object,
    "PutObjectAcl": attributes.put_object_acl,
    "PutObjectLegalHold": attributes.put_legal_hold,
    "PutObjectRetention": attributes.put_retention,
    "PutObjectTagging": attributes.put_tagging,
    "RestoreObject": read.restore,
    "UploadPart": multipart.put_part,
    "UploadPartCopy": multipart.copy_part,
    **{name: run for one in handlers.ALL.values() for name, run in one.s3_operations().items()},
}
