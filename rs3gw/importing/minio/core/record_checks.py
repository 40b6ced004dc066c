"""Checks MinIO's IAM records for content that may restrict access and cannot be imported.

An import of MinIO's users must give nobody more rights than MinIO did, and a field that rs3gw does
not know might have limited somebody's access. So `find_restrictions` reports each such field as a
`Restriction`: a reason to import some access keys turned off. For example, an unknown field in the
group "staff" gives a restriction with `Scope.GROUP` and the name "staff", which turns off the keys
of that group's members. Keys that the exporting server refused get a restriction too.

The parameter `files` holds the parsed JSON files of `mc admin cluster iam export`, by their names
without `.json`. Each file maps names to records, as in `files["groups"]["staff"]`:

- `users`, `groups` and `policies`.
- `svcaccts`: service accounts, which are further access keys of a user.
- `user_mappings` and `group_mappings`: the policies that are attached to each user and group.

The export may also come from Silo, a fork of MinIO.

For malformed records, every function may raise one of `exports.SHAPE_ERRORS`.
"""

from collections.abc import Iterator, Mapping
from typing import Any

from rs3gw.importing.minio.core import known_settings, silo_revocations
from rs3gw.importing.minio.core.known_settings import Table, unknown_fields
from rs3gw.importing.minio.core.restrictions import Restriction, Scope, restrictions_for_unknown

Record = Mapping[str, Any]
# For each file of an IAM export: the known fields of its records, the scope of a restriction that a
# record causes, and the words that name a record in a message.
_RECORD_FILES: Mapping[str, tuple[Table, Scope, str]] = {
    "users": (known_settings.USER_FIELDS, Scope.USER, "The user"),
    "groups": (known_settings.GROUP_FIELDS, Scope.GROUP, "The group"),
    "svcaccts": (known_settings.SERVICE_ACCOUNT_FIELDS, Scope.KEY, "The service account"),
    "user_mappings": (known_settings.MAPPING_FIELDS, Scope.USER, "The policy list of the user"),
    "group_mappings": (known_settings.MAPPING_FIELDS, Scope.GROUP, "The policy list of the group"),
}
# The known values of a record's field `version`, which numbers its format.
_KNOWN_VERSIONS = (0, 1)
# The known values of the claim `sa-policy`: a service account has its own policy, or its user's.
_KINDS_OF_POLICY = ("embedded-policy", "inherited-policy")


def find_restrictions(files: Mapping[str, Any]) -> Iterator[Restriction]:
    """Yield a restriction for each record with content that is unknown, or that MinIO refuses."""
    # `restrictions_for_unknown` gives no restriction if its last argument, the unknown names, is
    # empty. Otherwise it gives one, with a message such as "The IAM export has files that rs3gw
    # does not know ...". `Scope.EVERYONE` needs no name, hence the "".
    unknown_files = unknown_fields(known_settings.EXPORT_FILES, files)
    yield from restrictions_for_unknown(
        Scope.EVERYONE, "", "The IAM export has files", unknown_files
    )
    for file_name, (known_fields, scope, noun) in _RECORD_FILES.items():
        for name, record in sorted(files[file_name].items()):
            unknown = unknown_fields(known_fields, record)
            if record.get("version", 1) not in _KNOWN_VERSIONS:
                unknown.append("version")
            yield from restrictions_for_unknown(scope, name, f"{noun} {name} has fields", unknown)
    for name, document in sorted(files["policies"].items()):
        message_start = f"The policy {name} has elements"
        yield from restrictions_for_unknown(
            Scope.POLICY, name, message_start, _unknown_elements(document)
        )
    for name, record in sorted(files["svcaccts"].items()):
        yield from _service_account_restrictions(name, record, files)


def _service_account_restrictions(
    name: str, record: Record, files: Record
) -> Iterator[Restriction]:
    """Yield the restrictions from a service account's own policy, groups and token claims.

    `record` is the account's entry in `files["svcaccts"]`, with these fields:

    - `parent`: the name of the user who owns the account.
    - `sessionPolicy`: the account's own policy, if it has one.
    - `groups`: the groups that the user was in when the account was made.
    - `claims`: the fields of the token that MinIO has issued for the account.

    `is_certain=True` means that MinIO or Silo did refuse the account, not only that it may have.
    """
    parent = record["parent"]
    message_start = f"The service account {name} has"
    unknown_elements = _unknown_elements(record.get("sessionPolicy") or {})
    yield from restrictions_for_unknown(
        Scope.KEY, name, f"{message_start} policy elements", unknown_elements
    )
    # MinIO still applies a group in `groups` after the user has left it. So such a group may deny
    # the account something that the user's present groups allow.
    for group in record.get("groups") or ():
        if group not in files["groups"]:
            continue
        has_left = parent not in (files["groups"][group]["members"] or ())
        if has_left and _group_may_deny(group, files):
            reason = (
                f"{message_start} the restrictions of the group {group}, which its user has left."
            )
            yield Restriction(Scope.KEY, name, reason)
    # An export of MinIO's release of 2023-08-23 has no claims.
    claims = record.get("claims")
    if claims is None:
        return
    unknown = unknown_fields(known_settings.CLAIMS, claims)
    if claims.get("sa-policy") not in _KINDS_OF_POLICY:
        unknown.append("sa-policy")
    yield from restrictions_for_unknown(Scope.KEY, name, f"{message_start} claims", unknown)
    if claims.get("parent") != parent:
        reason = f"MinIO refused the service account {name}, whose token names another user."
        yield Restriction(Scope.KEY, name, reason, is_certain=True)
    # If a user is deleted and the name is used again, Silo keeps the deleted user's accounts in its
    # files, but refuses them.
    if silo_revocations.is_key_revoked(claims, files["users"].get(parent, {})):
        reason = f"Silo refused the service account {name}, which a deleted user {parent} had made."
        yield Restriction(Scope.KEY, name, reason, is_certain=True)
    elif is_of_silo(record) and _has_empty_policy(record):
        reason = (
            f"{message_start} an empty policy of its own, with which Silo may deny every request."
        )
        yield Restriction(Scope.KEY, name, reason)


def _group_may_deny(group: str, files: Record) -> bool:
    """Return whether a group is disabled, or has a policy with any effect other than Allow."""
    # A mapping's `policy` is a comma-separated list of policy names.
    mapping = files["group_mappings"].get(group, {"policy": ""})
    policy_names = mapping["policy"].split(",")
    documents = (files["policies"].get(name.strip()) for name in policy_names)
    effects = {
        statement.get("Effect") for document in documents for statement in _statements(document)
    }
    is_disabled = files["groups"][group]["status"] != "enabled"
    return is_disabled or any(effect != "Allow" for effect in effects)


def _has_empty_policy(record: Record) -> bool:
    """Return whether a service account has its own policy, and that policy has no statement."""
    is_embedded = record["claims"].get("sa-policy") == "embedded-policy"
    return is_embedded and not (record.get("sessionPolicy") or {}).get("Statement")


def is_of_silo(record: Record) -> bool:
    """Return whether a record has a field or a claim that only Silo writes."""
    field_and_claim_names = [*record, *(record.get("claims") or ())]
    return not known_settings.NAMES_OF_SILO.isdisjoint(field_and_claim_names)


def _statements(document: Any) -> list[Record]:
    """Return the statements of a policy, and skip anything that is not shaped like a statement.

    A malformed policy raises no error here, because `policy_conversion` reports it.
    """
    if not isinstance(document, dict):
        return []
    # `Statement` may be a list, or a single statement.
    value = document.get("Statement")
    candidates = value if isinstance(value, list) else [value]
    return [statement for statement in candidates if isinstance(statement, dict)]


def _unknown_elements(document: Any) -> list[str]:
    """Return the names of the unknown elements in a policy and in its statements."""
    if not isinstance(document, dict):
        return []
    unknown = set(unknown_fields(known_settings.POLICY_ELEMENTS, document))
    for statement in _statements(document):
        unknown.update(unknown_fields(known_settings.STATEMENT_ELEMENTS, statement))
    return sorted(unknown)


def without_unknown_elements(document: Any) -> Any:
    """Return a policy without the elements that rs3gw does not know.

    An Allow statement with an unknown element is left out, because the element may have narrowed
    what it allows. A Deny statement is kept without that element. The access keys that have the
    policy are imported turned off, so the result takes effect only once a person turns them on.
    """
    if not _unknown_elements(document):
        return document
    kept = []
    for statement in _statements(document):
        unknown = unknown_fields(known_settings.STATEMENT_ELEMENTS, statement)
        if unknown and statement.get("Effect") == "Allow":
            continue
        kept.append({name: value for name, value in statement.items() if name not in unknown})
    return {"Version": "2012-10-17", "Statement": kept}
