"""Parses the settings and users that a stopped MinIO has left on its drives.

rs3gw imports a running MinIO from its bucket export and its IAM export (users, groups, policies and
keys). A stopped MinIO has the same facts in the folder `.minio.sys` on its drives, in other
formats. `volume_settings` reads and decrypts those files, and passes their bytes to this module:

- `bucket_files` and `iam` convert the settings of a bucket and the IAM records into the form of the
  exports, so that the same import code serves a running and a stopped MinIO.
- `pools_in_use`, `server_config` and `parity` tell how the server and its drives were set up.

For malformed input, each function may raise one of `exports.SHAPE_ERRORS`.

`known_settings` lists the fields and files that the import understands. Anything else might have
limited somebody's access, and so leads to a `Restriction`: a reason to import the affected access
keys turned off.

The drives may also come from Silo, a fork of MinIO. The import recognises Silo by the files and
fields that MinIO does not have.
"""

import base64
import json
import re
from collections.abc import Iterable, Iterator, Mapping
from dataclasses import replace
from typing import Any

import msgspec

from rs3gw.common import url_base64
from rs3gw.importing.minio.core import exports, known_settings, silo_revocations
from rs3gw.importing.minio.core.known_settings import Treatment
from rs3gw.importing.minio.core.restrictions import Restriction, Scope, restrictions_for_unknown
from rs3gw.importing.minio.core.server_config import DEFAULT_ID, ServerConfig

# The flag `LockEnabled` in a bucket's metadata means the same as these two export files.
_OBJECT_LOCK_FILES = {
    "versioning.xml": b"<VersioningConfiguration><Status>Enabled</Status>"
    b"</VersioningConfiguration>",
    "object-lock.xml": b"<ObjectLockConfiguration><ObjectLockEnabled>Enabled</ObjectLockEnabled>"
    b"</ObjectLockConfiguration>",
}
# The drives have one file below `config/iam` for each IAM record, such as
# `users/alice/identity.json`. An export has one file for each kind of record, such as "users". For
# each kind, the pattern matches the paths on the drives, and captures the record's name.
_IAM_PATH_BY_KIND = {
    "users": re.compile(r"users/(.+)/identity\.json"),
    # A service account is a further access key of a user.
    "svcaccts": re.compile(r"service-accounts/(.+)/identity\.json"),
    "groups": re.compile(r"groups/(.+)/members\.json"),
    "policies": re.compile(r"policies/(.+)/policy\.json"),
    # A mapping attaches policies to a user, a group, or a user of temporary credentials (STS).
    "user_mappings": re.compile(r"policydb/users/(.+)\.json"),
    "group_mappings": re.compile(r"policydb/groups/(.+)\.json"),
    "stsuser_mappings": re.compile(r"policydb/sts-users/(.+)\.json"),
}
# The actions that MinIO's built-in policies allow; these policies have no file on the drives. Their
# rights on MinIO's admin API are left out.
_BUILT_IN_ACTIONS = {
    "consoleAdmin": ["s3:*"],
    "readwrite": ["s3:*"],
    "readonly": ["s3:GetBucketLocation", "s3:GetObject"],
    "writeonly": ["s3:PutObject"],
}
# An unknown file in the folder of a user, key, group or policy restricts only that owner. Each
# pattern matches a path below `config`, and captures the owner's name. No path matches two.
_OWNED_PATH_BY_SCOPE = {
    Scope.USER: re.compile(r"iam/users/([^/]+)/.+"),
    Scope.KEY: re.compile(r"iam/(?:policydb/)?service-accounts/([^/]+?)(?:/.+|\.json)"),
    Scope.GROUP: re.compile(r"iam/groups/([^/]+)/.+"),
    Scope.POLICY: re.compile(r"iam/policies/([^/]+)/.+"),
}
# MinIO's `.bin` files have this many bytes for their format and version, and then MessagePack.
_BIN_HEADER_BYTES = 4
# A bucket's `.metadata.bin` begins with its format and its version, which are both 1.
_BUCKET_HEADER = b"\x01\x00\x01\x00"
# The most parity shards that MinIO uses if its storage class does not name a number.
DEFAULT_PARITY_MAX = 4


def bucket_files(data: bytes) -> dict[str, bytes]:
    """Return the files that an export would have for a bucket's `.metadata.bin`.

    `.metadata.bin` has one field for each setting of the bucket, whereas an export has one file.
    The result maps each file's name to its content.
    """
    if not data.startswith(_BUCKET_HEADER):
        raise ValueError("it has a newer format than rs3gw knows")
    fields = msgspec.msgpack.decode(data[_BIN_HEADER_BYTES:])
    files = {}
    for field_name, value in fields.items():
        if file_name := known_settings.BUCKET_FILES.get(field_name):
            # The import knows this setting. An empty value is dropped, unless only Silo has the
            # setting: then even an empty file shows that the source is Silo.
            is_only_in_silo = file_name in known_settings.NAMES_OF_SILO
            if value or is_only_in_silo:
                files[file_name] = bytes(value or b"")
        elif value and _is_unknown_bucket_field(field_name):
            # An empty file with the name of the unknown field makes the import report the field.
            files[field_name] = b""
    if fields.get("LockEnabled"):
        # The bucket's own files win over those that the flag stands for.
        return _OBJECT_LOCK_FILES | files
    return files


def _is_unknown_bucket_field(name: str) -> bool:
    """Return whether a field is neither imported nor known to be harmless."""
    return known_settings.look_up(known_settings.BUCKET_FIELDS, name) is Treatment.UNKNOWN


def pools_in_use(data: bytes) -> list[str]:
    """Return the command-line argument of each pool (group of drives) in MinIO's `pool.bin`.

    In that file, `pls` lists the pools, `cl` is a pool's argument, and `dec.cmp` says that the
    pool's decommissioning is complete. Such pools are left out.
    """
    pools = msgspec.msgpack.decode(data[_BIN_HEADER_BYTES:])["pls"]
    return [str(pool["cl"]) for pool in pools if not (pool.get("dec") or {}).get("cmp")]


def server_config(data: bytes, variables: Mapping[str, str]) -> ServerConfig:
    """Return MinIO's configuration, given its `config.json` and its environment variables.

    The file maps each section to its targets, and each target to a list of keys and values. A
    target is one instance of a section, such as one of several webhooks. A target other than the
    default becomes the section `name:target`.
    """
    sections = {}
    for name, targets in json.loads(data or "{}").items():
        for target, pairs in targets.items():
            section = name if target == DEFAULT_ID else f"{name}:{target}"
            sections[section] = {str(pair["key"]): str(pair["value"]) for pair in pairs or ()}
    return ServerConfig(variables, sections)


def parity(config: ServerConfig, set_drives: int) -> int:
    """Return how many drives MinIO could lose in an erasure set of `set_drives` drives.

    An erasure set is a group of drives over which MinIO spreads each object. The storage class
    `EC:N` lets N of those drives fail, but never more than half of them.
    """
    chosen = re.fullmatch("EC:([0-9]{1,2})", config.get("storage_class", "standard"))
    wanted_parity = int(chosen.group(1)) if chosen else DEFAULT_PARITY_MAX
    return min(wanted_parity, set_drives // 2)


def is_iam_file(name: str) -> bool:
    """Return whether a path below `config/iam` holds a record that the function `iam` reads."""
    return any(pattern.fullmatch(name) for pattern in _IAM_PATH_BY_KIND.values())


def check_iam_format(data: bytes) -> None:
    """Raise `ValueError` unless `config/iam/format.json` is empty or names the known version, 1."""
    if data and json.loads(data) != {"version": 1}:
        raise ValueError("it names a newer format of users and policies than rs3gw knows")


def iam(stored: Mapping[str, bytes], unknown_files: Iterable[str] = ()) -> exports.Iam:
    """Return the policies, groups, users and keys on MinIO's drives.

    Args:
        stored: The content of each file, by its name below `config/iam`.
        unknown_files: The names below `config` of the files that the import does not know.
    """
    records, has_deleted_records = _records_by_kind(stored)
    built_in = {name: _policy_allowing(actions) for name, actions in _BUILT_IN_ACTIONS.items()}
    custom = {name: _policy_document(record) for name, record in records["policies"].items()}
    # Policies, users and service accounts must be converted. The other kinds of records have the
    # same form in an export.
    export = dict(records)
    # A custom policy wins over a built-in one with the same name.
    export["policies"] = built_in | custom
    export["users"] = {name: _exported_user(record) for name, record in records["users"].items()}
    export["svcaccts"] = {
        name: _exported_service_account(record) for name, record in records["svcaccts"].items()
    }
    parsed = exports.parse_iam(export)
    return replace(
        parsed,
        restrictions=(*parsed.restrictions, *_restrictions_for_files(unknown_files)),
        is_of_silo=parsed.is_of_silo or has_deleted_records,
    )


def _records_by_kind(stored: Mapping[str, bytes]) -> tuple[dict[str, dict[str, Any]], bool]:
    """Parse the IAM files, and leave out the records that are marked as deleted.

    Returns:
        The records by kind (a key of `_IAM_PATH_BY_KIND`) and name, and whether any record was
        marked as deleted. Only Silo keeps such records, so they show that the source is Silo.
    """
    records: dict[str, dict[str, Any]] = {kind: {} for kind in _IAM_PATH_BY_KIND}
    has_deleted_records = False
    for path, data in stored.items():
        for kind, pattern in _IAM_PATH_BY_KIND.items():
            if match := pattern.fullmatch(path):
                record_name, record = match.group(1), json.loads(data)
                if silo_revocations.is_deleted(record):
                    has_deleted_records = True
                else:
                    records[kind][record_name] = record
    return records, has_deleted_records


def _restrictions_for_files(unknown_files: Iterable[str]) -> Iterator[Restriction]:
    """Yield a restriction for each unknown file: for the file's owner, or else for everyone."""
    for path in sorted(unknown_files):
        scope, owner = Scope.EVERYONE, ""
        for owner_scope, pattern in _OWNED_PATH_BY_SCOPE.items():
            if match := pattern.fullmatch(path):
                scope, owner = owner_scope, match.group(1)
        # The callee completes the reason: "MinIO has files that rs3gw does not know, ...".
        [restriction] = restrictions_for_unknown(
            scope, owner, "MinIO has files", [f"config/{path}"]
        )
        yield restriction


def _policy_document(record: Mapping[str, Any]) -> Mapping[str, Any]:
    """Return the policy document in a `policy.json`, which may wrap the document in metadata.

    Unknown fields of the wrapper are copied into the document, so that the check for unknown policy
    elements finds them.
    """
    if "Policy" not in record:
        return record
    unknown = known_settings.unknown_fields(known_settings.POLICY_FILE_FIELDS, record)
    return {**record["Policy"], **{name: record[name] for name in unknown}}


def _policy_allowing(actions: list[str]) -> dict[str, Any]:
    """Return a policy that allows these actions on all buckets."""
    statement = {"Effect": "Allow", "Action": actions, "Resource": ["arn:aws:s3:::*"]}
    return {"Version": "2012-10-17", "Statement": [statement]}


def _flattened(record: Mapping[str, Any]) -> dict[str, Any]:
    """Return an `identity.json` with the fields of its nested `credentials` moved to the top.

    If a field exists on both levels, the value from `credentials` wins.
    """
    outer = {name: value for name, value in record.items() if name != "credentials"}
    return {**outer, **record["credentials"]}


def _exported_user(record: Mapping[str, Any]) -> dict[str, Any]:
    """Convert a user's `identity.json` into the record that an IAM export would have."""
    fields = _flattened(record)
    # A missing or empty status counts as enabled.
    is_on = fields.get("status", "") in ("", "on", "enabled")
    # `fields` overrides the default secret "". The status is always put into an export's words.
    return {"secretKey": "", **fields, "status": "enabled" if is_on else "disabled"}


def _exported_service_account(record: Mapping[str, Any]) -> dict[str, Any]:
    """Convert a service account's `identity.json` into the record that an IAM export would have.

    On the drives, the account's own policy is a claim in its session token, which is a JWT.
    """
    fields = _flattened(record)
    # A JWT is `header.claims.signature`, in URL-safe Base64. A JWT omits the padding, which the
    # decoder needs. "==" is always enough, and the decoder ignores what is too much.
    encoded_claims = fields["sessionToken"].split(".")[1]
    claims = json.loads(url_base64.decode(encoded_claims + "=="))
    # Within the claims, the policy is JSON in standard Base64. An account may have none.
    policy_json = base64.b64decode(claims.get("sessionPolicy", ""))
    policy = json.loads(policy_json) if policy_json else None
    parent = fields["parentUser"]
    # `fields` overrides the default status "on".
    return {"status": "on", **fields, "parent": parent, "claims": claims, "sessionPolicy": policy}
