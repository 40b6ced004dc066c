"""Refuses invalid bucket names and keys with S3's errors."""

from rs3gw.s3.core.errors import S3Error
from rs3gw.storage.core import bucket_name_rules

KEY_BYTES_MAX = 1024


def check_bucket_name(name: str) -> None:
    problem = bucket_name_rules.check_bucket_name(name)
    if problem:
        raise S3Error("InvalidBucketName", problem)


def check_key(key: str) -> None:
    if len(key.encode()) > KEY_BYTES_MAX:
        raise S3Error("KeyTooLongError", f"A key has at most {KEY_BYTES_MAX} bytes of UTF-8.")
    if not key or "\x00" in key:
        raise S3Error("InvalidArgument", "A key must not be empty or contain a NUL character.")
