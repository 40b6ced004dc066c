"""Turns the settings and users on MinIO's drives into what its exports would have.

Every function may raise `exports.SHAPE_ERRORS`.
"""

import base64
import json
import re
from collections.abc import Mapping
from typing import Any

import msgspec

from rs3gw.minio.core import exports
from rs3gw.minio.core.server_config import DEFAULT_ID, ServerConfig

# The file of an export for each field of a bucket's `.metadata.bin`.
_BUCKET_FILES = {
    "PolicyConfigJSON": "policy.json",
    "NotificationConfigXML": "notification.xml",
    "LifecycleConfigXML": "lifecycle.xml",
    "ObjectLockConfigXML": "object-lock.xml",
    "VersioningConfigXML": "versioning.xml",
    "EncryptionConfigXML": "bucket-encryption.xml",
    "TaggingConfigXML": "tagging.xml",
    "QuotaConfigJSON": "quota.json",
    "ReplicationConfigXML": "replication.xml",
}
# What an old flag for Object Lock stands for.
_WITH_LOCK = {
    "versioning.xml": b"<VersioningConfiguration><Status>Enabled</Status>"
    b"</VersioningConfiguration>",
    "object-lock.xml": b"<ObjectLockConfiguration><ObjectLockEnabled>Enabled</ObjectLockEnabled>"
    b"</ObjectLockConfiguration>",
}
# The file of an export for each kind of file below `config/iam`.
_IAM_FILES = {
    "users": re.compile(r"users/(.+)/identity\.json"),
    "svcaccts": re.compile(r"service-accounts/(.+)/identity\.json"),
    "groups": re.compile(r"groups/(.+)/members\.json"),
    "policies": re.compile(r"policies/(.+)/policy\.json"),
    "user_mappings": re.compile(r"policydb/users/(.+)\.json"),
    "group_mappings": re.compile(r"policydb/groups/(.+)\.json"),
    "stsuser_mappings": re.compile(r"policydb/sts-users/(.+)\.json"),
}
# MinIO has these policies without a file. Their rights on its admin API are left out.
_BUILT_IN_ACTIONS = {
    "consoleAdmin": ["s3:*"],
    "readwrite": ["s3:*"],
    "readonly": ["s3:GetBucketLocation", "s3:GetObject"],
    "writeonly": ["s3:PutObject"],
}
_VERSION_BYTES = 4
DEFAULT_PARITY_MAX = 4


def bucket_files(data: bytes) -> dict[str, bytes]:
    fields = msgspec.msgpack.decode(data[_VERSION_BYTES:])
    files = {file: bytes(fields[name]) for name, file in _BUCKET_FILES.items() if fields.get(name)}
    return _WITH_LOCK | files if fields.get("LockEnabled") else files


def pools_in_use(data: bytes) -> list[str]:
    """Return how MinIO's command line has named each pool, given `pool.bin`."""
    pools = msgspec.msgpack.decode(data[_VERSION_BYTES:])["pls"]
    return [str(pool["cl"]) for pool in pools if not (pool.get("dec") or {}).get("cmp")]


def server_config(data: bytes, variables: Mapping[str, str]) -> ServerConfig:
    sections = {
        name if target == DEFAULT_ID else f"{name}:{target}": {
            str(pair["key"]): str(pair["value"]) for pair in pairs or ()
        }
        for name, targets in json.loads(data or "{}").items()
        for target, pairs in targets.items()
    }
    return ServerConfig(variables, sections)


def parity(config: ServerConfig, set_drives: int) -> int:
    """Return how many drives of a set may fail."""
    chosen = re.fullmatch("EC:([0-9]{1,2})", config.get("storage_class", "standard"))
    return min(int(chosen[1]) if chosen else DEFAULT_PARITY_MAX, set_drives // 2)


def is_iam_file(name: str) -> bool:
    return any(pattern.fullmatch(name) for pattern in _IAM_FILES.values())


def iam(stored: Mapping[str, bytes]) -> exports.Iam:
    """Take the files by their names below `config/iam`."""
    files: dict[str, dict[str, Any]] = {
        kind: {
            found[1]: json.loads(data)
            for name, data in stored.items()
            if (found := pattern.fullmatch(name))
        }
        for kind, pattern in _IAM_FILES.items()
    }
    built_in = {name: _allow(actions) for name, actions in _BUILT_IN_ACTIONS.items()}
    own = {name: value.get("Policy", value) for name, value in files["policies"].items()}
    users = {name: _user(value["credentials"]) for name, value in files["users"].items()}
    keys = {name: _service_account(one["credentials"]) for name, one in files["svcaccts"].items()}
    return exports.parse_iam(files | {"policies": built_in | own, "users": users, "svcaccts": keys})


def _allow(actions: list[str]) -> dict[str, Any]:
    statement = {"Effect": "Allow", "Action": actions, "Resource": ["arn:aws:s3:::*"]}
    return {"Version": "2012-10-17", "Statement": [statement]}


def _user(credentials: Mapping[str, Any]) -> dict[str, Any]:
    is_off = credentials.get("status") in ("off", "disabled")
    return {"secretKey": credentials["secretKey"], "status": "disabled" if is_off else "enabled"}


def _service_account(credentials: Mapping[str, Any]) -> dict[str, Any]:
    """Its own policy is a claim of its token."""
    claims = json.loads(base64.urlsafe_b64decode(credentials["sessionToken"].split(".")[1] + "=="))
    policy = json.loads(base64.b64decode(claims.get("sessionPolicy", "")) or "null")
    parent = credentials["parentUser"]
    return {
        "status": "on",
        **credentials,
        "parent": parent,
        "claims": claims,
        "sessionPolicy": policy,
    }
