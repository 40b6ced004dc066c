"""What the admin, the REST API and the command ask of an import from MinIO."""

from dataclasses import dataclass, field

DEFAULT_NAME = "minio"
HELP = {
    "endpoint": "An address that keeps leading to MinIO after the clients have moved.",
    "access_key": "MinIO's root user.",
    "name": "Of the connection to MinIO, and of the account that gets its buckets and users.",
    "prefix": "Put before the names of policies and groups, if some are taken here.",
    "with_root_key": "Accept MinIO's root key here too",
}


@dataclass(frozen=True, slots=True, kw_only=True)
class Order:
    """A MinIO and its exports; `bytes_per_second` limits each bucket, 0 for no limit."""

    endpoint: str
    access_key: str
    secret_key: str = field(repr=False)
    bucket_export: bytes = field(repr=False)
    iam_export: bytes = field(default=b"", repr=False)
    name: str = DEFAULT_NAME
    prefix: str = ""
    signing_region: str = "us-east-1"
    with_root_key: bool = False
    bytes_per_second: int = 0
    author: str = ""
