"""Reads the archives of `mc admin cluster bucket export` and `mc admin cluster iam export`.

These two commands of MinIO's client export the settings of all buckets, and the IAM records: users,
groups, policies and access keys. An import from MinIO starts from the parsed result.
"""

import io
import json
import zipfile
import zlib
from collections.abc import Mapping
from dataclasses import dataclass, field
from datetime import UTC, datetime, timedelta
from typing import Any

from rs3gw.common.errors import Rs3gwError
from rs3gw.importing.minio.core import record_checks, silo_revocations
from rs3gw.importing.minio.core.restrictions import Restriction

UNPACKED_BYTES_MAX = 64 * 2**20
IAM_FOLDER = "iam-assets"
# What reading JSON of an unexpected shape raises.
SHAPE_ERRORS = (AttributeError, LookupError, OverflowError, RecursionError, TypeError, ValueError)
# MinIO has used each of these for keys that never expire.
_NO_EXPIRY = ("1970-01-01T00:00:00Z", "0001-01-01T00:00:00Z", None)
_EPOCH = datetime(1970, 1, 1, tzinfo=UTC)


class BadExport(Rs3gwError):
    code = "InvalidRequest"

    def __init__(self, kind: str, reason: str) -> None:
        super().__init__(
            f"The {kind} export {reason}. Use the ZIP file that "
            f"`mc admin cluster {kind.lower()} export ALIAS` writes."
        )


@dataclass(frozen=True, slots=True)
class Key:
    """The key of a user, or a service account; `policy` is None if it has all rights of `user`."""

    user: str
    secret: str = field(repr=False)
    name: str = ""
    is_enabled: bool = True
    ends_at: datetime | None = None
    policy: Any = None


@dataclass(frozen=True, slots=True)
class Principal:
    """A user or a group, with the names of its policies and of the groups that it is in."""

    is_enabled: bool
    policies: list[str]
    groups: list[str] = field(default_factory=list)


@dataclass(frozen=True, slots=True)
class Iam:
    """MinIO's policies, groups, users and keys.

    Attributes:
        external: The users and groups of LDAP or OpenID that have policies.
        restrictions: The reasons to import keys turned off that were found in the IAM records,
            such as unknown fields.
        is_of_silo: Whether a record was written by Silo, a fork of MinIO.
    """

    policies: Mapping[str, Any] = field(default_factory=dict)
    groups: Mapping[str, Principal] = field(default_factory=dict)
    users: Mapping[str, Principal] = field(default_factory=dict)
    keys: Mapping[str, Key] = field(default_factory=dict)
    external: tuple[str, ...] = ()
    restrictions: tuple[Restriction, ...] = ()
    is_of_silo: bool = False

    def policies_of(self, user_name: str) -> set[str]:
        """Return the names of the policies of a user and of the user's groups."""
        if (user := self.users.get(user_name)) is None:
            return set()
        return set(user.policies).union(*(self.groups[name].policies for name in user.groups))


@dataclass(frozen=True, slots=True)
class Contents:
    """The buckets and IAM records of a MinIO, from its exports or from its drives.

    Attributes:
        buckets: The files with the settings of each bucket, by their names in an export.
        sizes: The size in bytes of each bucket that MinIO still has. A size is 0 if the import need
            not compare it with the free room.
    """

    buckets: Mapping[str, Mapping[str, bytes]]
    sizes: Mapping[str, int]
    iam: Iam


def read_buckets(archive: bytes) -> dict[str, dict[str, bytes]]:
    """Return the files of each bucket by name."""
    folders = _unpack(archive, "bucket")
    if "" in folders or "users.json" in folders.get(IAM_FOLDER, {}):
        raise BadExport("bucket", "contains files that are not bucket settings")
    return folders


def read_iam(archive: bytes) -> Iam:
    files = _unpack(archive, "IAM").get(IAM_FOLDER, {})
    try:
        parsed = {name.removesuffix(".json"): json.loads(raw) or {} for name, raw in files.items()}
        # Refuse text that no database can store.
        if b"\\u0000" in json.dumps(parsed, ensure_ascii=False).encode():
            raise BadExport("IAM", "has a NUL character")
        return parse_iam(parsed)
    except SHAPE_ERRORS:
        raise BadExport("IAM", "is incomplete or has an unknown format") from None


def _unpack(archive: bytes, kind: str) -> dict[str, dict[str, bytes]]:
    folders: dict[str, dict[str, bytes]] = {}
    try:
        with zipfile.ZipFile(io.BytesIO(archive)) as opened:
            files = [one for one in opened.infolist() if not one.is_dir()]
            if sum(one.file_size for one in files) > UNPACKED_BYTES_MAX:
                raise BadExport(kind, "is larger than 64 MiB")
            # Other methods unpack without a limit.
            if {one.compress_type for one in files} - {zipfile.ZIP_STORED, zipfile.ZIP_DEFLATED}:
                raise BadExport(kind, "has an unknown compression")
            for one in files:
                folder, _, name = one.filename.rpartition("/")
                with opened.open(one) as file:
                    folders.setdefault(folder, {})[name] = file.read(one.file_size)
    except (zipfile.BadZipFile, zlib.error, EOFError, RuntimeError, *SHAPE_ERRORS):
        raise BadExport(kind, "cannot be unpacked") from None
    return folders


def parse_iam(files: Mapping[str, Any]) -> Iam:
    """Return the policies, groups, users and keys in the files of an IAM export.

    `files` has the parsed JSON of each file, by its name without `.json`. Malformed content raises
    one of `SHAPE_ERRORS`.
    """
    policies = {
        name: record_checks.without_unknown_elements(document)
        for name, document in files["policies"].items()
    }

    def principals(kind: str) -> dict[str, Principal]:
        by_name = {}
        for name, value in files[f"{kind}s"].items():
            mapping = files[f"{kind}_mappings"].get(name, {"policy": ""})
            is_valid = silo_revocations.is_granted_after_revocation(mapping.get("updatedAt"), value)
            attached = mapping["policy"].split(",") if is_valid else []
            # MinIO ignores the names of deleted policies.
            known = sorted(set(map(str.strip, attached)) & set(policies))
            by_name[name] = Principal(value["status"] == "enabled", known)
        return by_name

    users, groups = principals("user"), principals("group")
    for name, group in sorted(files["groups"].items()):
        for member in set(group["members"] or ()) & set(users):
            joined_at = (group.get("memberGrants") or {}).get(member)
            if silo_revocations.is_granted_after_revocation(
                joined_at, group, files["users"][member]
            ):
                users[member].groups.append(name)
    keys = {
        name: Key(name, str(user["secretKey"] or ""), ends_at=_expiry(user))
        for name, user in files["users"].items()
    }
    keys |= {name: _parse_service_account(value) for name, value in files["svcaccts"].items()}
    mapped = {name for file in files if file.endswith("_mappings") for name in {**files[file]}}
    records = (one for file in ("users", "groups", "svcaccts") for one in files[file].values())
    return Iam(
        policies,
        groups,
        users,
        keys,
        external=tuple(sorted(mapped - {*users, *groups})),
        restrictions=tuple(record_checks.find_restrictions(files)),
        is_of_silo=any(map(record_checks.is_of_silo, records)),
    )


def _parse_service_account(value: Mapping[str, Any]) -> Key:
    policy = record_checks.without_unknown_elements(value.get("sessionPolicy") or {})
    # MinIO's console stores `null` or `{}` for a key without a policy of its own.
    is_blank = not (policy.get("Version") or policy.get("ID")) and policy.get("Statement") is None
    inherits = is_blank or (value.get("claims") or {}).get("sa-policy") == "inherited-policy"
    return Key(
        user=str(value["parent"]),
        secret=str(value["secretKey"] or ""),
        name=str(value.get("name") or value.get("description") or "")[:100],
        is_enabled=value["status"] in ("on", "enabled"),
        ends_at=_expiry(value),
        policy=None if inherits and not policy.get("Statement") else policy,
    )


def _expiry(record: Mapping[str, Any]) -> datetime | None:
    """Return when a key expires, or None if the key never expires.

    Both the key's record and the `exp` claim of its token can name a time. The earlier time counts.
    """
    ends = []
    if (stored := record.get("expiration")) not in _NO_EXPIRY:
        ends.append(datetime.fromisoformat(str(stored)).astimezone(UTC))
    if (claimed_seconds := float((record.get("claims") or {}).get("exp") or 0)) > 0:
        ends.append(_EPOCH + timedelta(seconds=claimed_seconds))
    return min(ends, default=None)
