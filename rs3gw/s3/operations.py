"""The function of each S3 operation."""

from collections.abc import Callable, Mapping

from django.http.response import HttpResponseBase

from rs3gw.s3 import cors, encryption, traffic
from rs3gw.s3.buckets import operations as buckets
from rs3gw.s3.buckets import permissions
from rs3gw.s3.buckets.settings import delete_setting
from rs3gw.s3.lifecycle import operations as lifecycle
from rs3gw.s3.notifications import operations as notifications
from rs3gw.s3.objects import attributes, copy, delete, form_upload, listing, multipart, put, read
from rs3gw.s3.replication_rules import operations as replication_rules
from rs3gw.s3.request import S3Request

Operation = Callable[[S3Request], HttpResponseBase]

OPERATIONS: Mapping[str, Operation] = {
    "AbortMultipartUpload": multipart.abort,
    "CompleteMultipartUpload": multipart.complete,
    "CopyObject": copy.copy_object,
    "CreateBucket": buckets.create,
    "CreateMultipartUpload": multipart.create,
    "DeleteBucket": buckets.delete,
    "DeleteBucketCors": delete_setting("cors"),
    "DeleteBucketEncryption": delete_setting("encryption"),
    "DeleteBucketLifecycle": delete_setting("lifecycle"),
    "DeleteBucketOwnershipControls": delete_setting("ownership"),
    "DeleteBucketPolicy": delete_setting("policy"),
    "DeleteBucketReplication": replication_rules.delete_replication,
    "DeleteBucketTagging": delete_setting("tagging"),
    "DeleteBucketWebsite": buckets.delete_website,
    "DeleteObject": delete.delete_object,
    "DeleteObjects": delete.delete_objects,
    "DeleteObjectTagging": attributes.delete_tagging,
    "DeletePublicAccessBlock": delete_setting("public_access_block"),
    "GetBucketAccelerateConfiguration": buckets.get_accelerate,
    "GetBucketAcl": permissions.get_bucket_acl,
    "GetBucketCors": cors.get_cors,
    "GetBucketEncryption": encryption.get_encryption,
    "GetBucketLifecycleConfiguration": lifecycle.get_lifecycle,
    "GetBucketLocation": buckets.get_location,
    "GetBucketLogging": traffic.get_logging,
    "GetBucketNotificationConfiguration": notifications.get_notification,
    "GetBucketOwnershipControls": permissions.get_ownership,
    "GetBucketPolicy": permissions.get_policy,
    "GetBucketPolicyStatus": permissions.get_policy_status,
    "GetBucketReplication": replication_rules.get_replication,
    "GetBucketRequestPayment": buckets.get_request_payment,
    "GetBucketTagging": buckets.get_tagging,
    "GetBucketVersioning": buckets.get_versioning,
    "GetBucketWebsite": buckets.get_website,
    "GetObject": read.get_object,
    "GetObjectAcl": attributes.get_object_acl,
    "GetObjectAttributes": read.get_attributes,
    "GetObjectLegalHold": attributes.get_legal_hold,
    "GetObjectLockConfiguration": buckets.get_object_lock,
    "GetObjectRetention": attributes.get_retention,
    "GetObjectTagging": attributes.get_tagging,
    "GetObjectTorrent": read.get_torrent,
    "GetPublicAccessBlock": permissions.get_public_access_block,
    "HeadBucket": buckets.head,
    "HeadObject": read.head_object,
    "ListBuckets": listing.list_buckets,
    "ListMultipartUploads": multipart.list_uploads,
    "ListObjects": listing.list_objects,
    "ListObjectVersions": listing.list_versions,
    "ListParts": multipart.list_parts,
    "PostObject": form_upload.post_object,
    "PutBucketAcl": permissions.put_bucket_acl,
    "PutBucketCors": cors.put_cors,
    "PutBucketEncryption": encryption.put_encryption,
    "PutBucketLifecycleConfiguration": lifecycle.put_lifecycle,
    "PutBucketLogging": traffic.put_logging,
    "PutBucketNotificationConfiguration": notifications.put_notification,
    "PutBucketOwnershipControls": permissions.put_ownership,
    "PutBucketPolicy": permissions.put_policy,
    "PutBucketReplication": replication_rules.put_replication,
    "PutBucketRequestPayment": buckets.put_request_payment,
    "PutBucketTagging": buckets.put_tagging,
    "PutBucketVersioning": buckets.put_versioning,
    "PutObject": put.put_object,
    "PutObjectAcl": attributes.put_object_acl,
    "PutObjectLegalHold": attributes.put_legal_hold,
    "PutObjectLockConfiguration": buckets.put_object_lock,
    "PutObjectRetention": attributes.put_retention,
    "PutObjectTagging": attributes.put_tagging,
    "PutPublicAccessBlock": permissions.put_public_access_block,
    "RestoreObject": read.restore,
    "UploadPart": multipart.put_part,
    "UploadPartCopy": multipart.copy_part,
}
