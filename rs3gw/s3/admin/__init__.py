"""The admin's pages of buckets, objects, accounts, users and access keys."""

from rs3gw.s3.admin import (
    access,
    browser,
    bucket_jobs,
    deleting,
    history,
    objects,
    search,
    sessions,
    settings,
)
from rs3gw.s3.admin.keys import AccessKeyAdmin
from rs3gw.s3.admin.policies import S3GroupAdmin, S3PolicyAdmin
from rs3gw.s3.admin.storage_classes import StorageClassAdmin
from rs3gw.s3.admin.users import S3UserAdmin

__all__ = [
    "AccessKeyAdmin",
    "S3GroupAdmin",
    "S3PolicyAdmin",
    "S3UserAdmin",
    "StorageClassAdmin",
    "access",
    "browser",
    "bucket_jobs",
    "deleting",
    "history",
    "objects",
    "search",
    "sessions",
    "settings",
]
