"""The admin's pages of buckets, objects, users and access keys; importing registers them."""

from rs3gw.s3.admin import (  # noqa: F401
    access,
    access_check,
    browser,
    bucket_jobs,
    copy_pages,
    deleting,
    finding_pages,
    grants,
    keys,
    member_forms,
    objects,
    past_browser,
    policies,
    search,
    setting_search,
    settings,
    storage_classes,
    users,
)
