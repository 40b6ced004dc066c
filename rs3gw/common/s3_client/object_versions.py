"""Versions and locks in another server's bucket, where a plain delete frees no space."""

from typing import Any

from botocore.exceptions import ClientError

from rs3gw.common.s3_client.error_responses import is_absent, status_of

# How servers answer a request about a feature that they lack.
_UNSUPPORTED = frozenset({400, 405, 501})


def keeps_versions(client: Any, bucket: str) -> bool:
    """Return whether versioning is on or suspended; either way, a delete leaves something."""
    try:
        return bool(client.get_bucket_versioning(Bucket=bucket).get("Status"))
    except ClientError as error:
        if status_of(error) not in _UNSUPPORTED:
            raise
        return False


def has_default_retention(client: Any, bucket: str) -> bool | None:
    """Return whether a bucket locks every new object; None if the server does not tell."""
    try:
        answer = client.get_object_lock_configuration(Bucket=bucket)
    except ClientError as error:
        return False if status_of(error) in {404, *_UNSUPPORTED} else None
    return bool(answer.get("ObjectLockConfiguration", {}).get("Rule", {}).get("DefaultRetention"))


def is_delete_refused(error: ClientError) -> bool:
    """Return whether a lock or a missing permission keeps a version, so that no retry helps."""
    return status_of(error) in {403, 409, *_UNSUPPORTED}


def delete_all_versions(client: Any, bucket: str, key: str) -> None:
    """Delete a key for good. The newest version goes last, so an interrupted delete is noticed."""
    for version in sorted(_versions(client, bucket, key), key=lambda v: bool(v.get("IsLatest"))):
        _delete(client, bucket, version)


def delete_older_versions(client: Any, bucket: str, key: str) -> None:
    """Delete what a key's current object has replaced; nothing if a delete marker is current."""
    versions = _versions(client, bucket, key)
    if any(version.get("IsLatest") and "Size" in version for version in versions):
        for version in versions:
            if not version.get("IsLatest"):
                _delete(client, bucket, version)


def _versions(client: Any, bucket: str, key: str) -> list[Any]:
    """Return up to 1,000 versions and delete markers of exactly this key."""
    page = client.list_object_versions(Bucket=bucket, Prefix=key)
    listed = [*page.get("Versions", []), *page.get("DeleteMarkers", [])]
    return [version for version in listed if version["Key"] == key]


def _delete(client: Any, bucket: str, version: Any) -> None:
    try:
        client.delete_object(Bucket=bucket, Key=version["Key"], VersionId=version["VersionId"])
    except ClientError as error:
        if not is_absent(error):
            raise
