"""Checks MinIO's IAM records for content that may restrict access and cannot be imported.

An import of MinIO's users must give nobody more rights than MinIO did. A field that rs3gw does not
know might have limited somebody's access. So each such field, and each case in which MinIO refuses
an access key, becomes a `Restriction`: a reason to import the affected access keys turned off. A
restriction's scope and name say whose keys it affects, such as `Scope.GROUP` and "staff".

`exports.parse_iam` calls this module with `files`: the parsed JSON files of
`mc admin cluster iam export`, by their names without `.json`. Each file maps names to records. The
records describe users, groups, policies, service accounts (further access keys of a user), and the
"mappings" that attach policies to users and groups. They may also come from Silo, a fork of MinIO.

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
_RECORDS: Mapping[str, tuple[Table, Scope, str]] = {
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
    # `unknown_fields` lists the fields that have a value and are not in a table of known names.
    # `restrictions_for_unknown` turns such a list into one restriction, or into none if it is
    # empty. Its third argument is the beginning of the restriction's message.
    unknown_files = unknown_fields(known_settings.EXPORT_FILES, files)
    yield from restrictions_for_unknown(
        Scope.EVERYONE, "", "The IAM export has files", unknown_files
    )
    for file, (table, scope, noun) in _RECORDS.items():
        for name, record in sorted(files[file].items()):
            unknown = unknown_fields(table, record)
            if record.get("version", 1) not in _KNOWN_VERSIONS:
                unknown.append("version")
            yield from restrictions_for_unknown(scope, name, f"{noun} {name} has fields", unknown)
    for name, document in sorted(files["policies"].items()):
        lead = f"The policy {name} has elements"
        yield from restrictions_for_unknown(Scope.POLICY, name, lead, _unknown_elements(document))
    for name, record in sorted(files["svcaccts"].items()):
        yield from _of_service_account(name, record, files)


def _of_service_account(name: str, record: Record, files: Record) -> Iterator[Restriction]:
    """Yield the restrictions from a service account's own policy, groups and token claims.

    In the record, `parent` is the account's user, `sessionPolicy` is its own policy, and `claims`
    are the fields of the token that MinIO has issued for it. A restriction `is_certain` if the
    server is known to have refused the account.
    """
    parent = record["parent"]
    lead = f"The service account {name} has"
    unknown_elements = _unknown_elements(record.get("sessionPolicy") or {})
    yield from restrictions_for_unknown(
        Scope.KEY, name, f"{lead} policy elements", unknown_elements
    )
    # MinIO also applies the groups that the user was in when the account was made. So a group that
    # the user has left since then may still deny the account something.
    for group in record.get("groups") or ():
        if group not in files["groups"]:
            continue
        has_left = parent not in (files["groups"][group]["members"] or ())
        if has_left and _may_deny(group, files):
            reason = f"{lead} the restrictions of the group {group}, which its user has left."
            yield Restriction(Scope.KEY, name, reason)
    # An export of MinIO's release of 2023-08-23 has no claims.
    claims = record.get("claims")
    if claims is None:
        return
    unknown = unknown_fields(known_settings.CLAIMS, claims)
    if claims.get("sa-policy") not in _KINDS_OF_POLICY:
        unknown.append("sa-policy")
    yield from restrictions_for_unknown(Scope.KEY, name, f"{lead} claims", unknown)
    if claims.get("parent") != parent:
        reason = f"MinIO refused the service account {name}, whose token names another user."
        yield Restriction(Scope.KEY, name, reason, is_certain=True)
    if silo_revocations.is_key_revoked(claims, files["users"].get(parent, {})):
        reason = f"Silo refused the service account {name}, which a deleted user {parent} had made."
        yield Restriction(Scope.KEY, name, reason, is_certain=True)
    elif is_of_silo(record) and _has_empty_policy(record):
        reason = f"{lead} an empty policy of its own, with which Silo may deny every request."
        yield Restriction(Scope.KEY, name, reason)


def _may_deny(group: str, files: Record) -> bool:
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
    """Return whether a service account has an embedded policy without any statement."""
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
