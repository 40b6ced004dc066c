"""Managed policies and their versions. The default version is the named policy's document."""

from collections import defaultdict
from urllib.parse import quote

from rs3gw.common import clock
from rs3gw.s3.accounts import iam_entities
from rs3gw.s3.accounts.core.iam_records import PolicyVersion
from rs3gw.s3.accounts.iam_entities import Entity
from rs3gw.s3.core import xml
from rs3gw.s3.iam.core.query_protocol import IamError, check_limit, list_xml
from rs3gw.s3.iam.entity_actions import new_entity, own_tags_xml
from rs3gw.s3.iam.iam_calls import (
    PAGED,
    Action,
    Call,
    date_text,
    entity_xml,
    name_and_id_xml,
    no_such,
)
from rs3gw.s3.models import S3Group

VERSIONS_MAX = 5
Versions = dict[str, PolicyVersion]


def _holder_ids(call: Call) -> dict[str, set[str]]:
    """Return the account's users and groups that have a policy, by the policy's ID."""
    groups = S3Group.objects.filter(name__in=[one.entity_id for one in call.entities("group")])
    holders = defaultdict(set)
    for holder, policies in (
        *iam_entities.users_of(call.account).values_list("user_id", "attached_policies"),
        *groups.values_list("name", "attached_policies"),
    ):
        for policy in policies:
            holders[policy].add(holder)
    return holders


def _policy_xml(policy: Entity, holders: dict[str, set[str]]) -> str:
    return entity_xml(policy) + xml.tags(
        DefaultVersionId=policy.details["default_version"],
        AttachmentCount=len(holders.get(policy.entity_id, ())),
        PermissionsBoundaryUsageCount=0,
        IsAttachable="true",
        Description=policy.details.get("description") or None,
        UpdateDate=date_text(policy.details.get("updated_at_ms", 0)),
    )


def _versions_of(policy: Entity) -> Versions:
    value = policy.read()
    versions: Versions = dict(value.get("versions", {}))
    if value:
        # Nodes that were cut off may have deleted the default version, or used its name twice.
        name = value.get("iam", policy.details)["default_version"]
        created_at_ms = versions[name]["created_at_ms"] if name in versions else 0
        versions[name] = PolicyVersion(document=value["document"], created_at_ms=created_at_ms)
    return versions


def _save(call: Call, policy: Entity, versions: Versions) -> None:
    document = versions[policy.details["default_version"]]["document"]
    call.save(policy, document=document, versions=versions, iam=policy.details)


def _add_version(call: Call, policy: Entity, *, is_default: bool) -> str:
    number, versions = policy.details.get("last_version", 0) + 1, _versions_of(policy)
    name, now_ms = f"v{number}", clock.now_ms()
    versions[name] = PolicyVersion(document=call.parameters.document(), created_at_ms=now_ms)
    check_limit(len(versions), VERSIONS_MAX, "versions of a policy")
    policy.details.update({"last_version": number, "updated_at_ms": now_ms})
    if is_default:
        policy.details["default_version"] = name
    _save(call, policy, versions)
    return _version_xml(policy, versions, name)


def _version_xml(policy: Entity, versions: Versions, name: str) -> str:
    return xml.tags(
        VersionId=name,
        IsDefaultVersion=str(name == policy.details["default_version"]).lower(),
        CreateDate=date_text(versions[name]["created_at_ms"]),
    )


def _create(call: Call) -> str:
    policy = new_entity(call, "policy")
    policy.details["description"] = call.parameters.get("Description")
    _add_version(call, policy, is_default=True)
    return xml.element("Policy", _policy_xml(policy, {}), own_tags_xml(policy))


def _get(call: Call) -> str:
    policy = call.get("policy")
    return xml.element("Policy", _policy_xml(policy, _holder_ids(call)), own_tags_xml(policy))


def _asks_for_boundaries(call: Call) -> bool:
    return call.parameters.get("PolicyUsageFilter") == "PermissionsBoundary"


def _list(call: Call) -> str:
    scope, holders = call.parameters.get("Scope", "All"), _holder_ids(call)
    policies = [
        one
        for one in (*iam_entities.BUILT_IN, *call.entities("policy"))
        if scope in ("All", "AWS" if one.is_built_in else "Local")
        and (one.entity_id in holders or call.parameters.get("OnlyAttached") != "true")
        and not _asks_for_boundaries(call)
    ]
    return call.page_xml("Policies", policies, lambda one: _policy_xml(one, holders))


def _list_holders(call: Call) -> str:
    holder_ids = _holder_ids(call)[call.get("policy").entity_id]
    shown, ending = call.page(
        one
        for one in (*call.entities("user"), *call.entities("group"))
        if one.entity_id in holder_ids
        and call.parameters.get("EntityFilter") in ("", one.kind.title())
        and not _asks_for_boundaries(call)
    )
    lists = (
        list_xml(
            f"Policy{kind.title()}s", (name_and_id_xml(one) for one in shown if one.kind == kind)
        )
        for kind in ("user", "group", "role")
    )
    return "".join(lists) + ending


def _delete(call: Call) -> None:
    policy = call.get_for_change("policy")
    if policy.entity_id in _holder_ids(call):
        raise IamError("DeleteConflict", f"Detach {policy.name} from its users and groups first.")
    if len(_versions_of(policy)) > 1:
        raise IamError(
            "DeleteConflict", f"Delete all but the default version of {policy.name} first."
        )
    call.delete(policy)


def _create_version(call: Call) -> str:
    policy, is_default = (
        call.get_for_change("policy"),
        call.parameters.get("SetAsDefault") == "true",
    )
    return xml.element("PolicyVersion", _add_version(call, policy, is_default=is_default))


def _requested_version(call: Call, policy: Entity) -> tuple[Versions, str]:
    versions, name = _versions_of(policy), call.parameters["VersionId"]
    if name not in versions:
        raise no_such("policy version", name)
    return versions, name


def _get_version(call: Call) -> str:
    policy = call.get("policy")
    versions, name = _requested_version(call, policy)
    document = xml.tag("Document", quote(versions[name]["document"], safe=""))
    return xml.element("PolicyVersion", document, _version_xml(policy, versions, name))


def _list_versions(call: Call) -> str:
    policy = call.get("policy")
    versions = _versions_of(policy)
    newest_first, ending = call.parameters.page(versions, lambda name: str(10**19 - int(name[1:])))
    return (
        list_xml("Versions", (_version_xml(policy, versions, one) for one in newest_first)) + ending
    )


def _set_default_version(call: Call) -> None:
    policy = call.get_for_change("policy")
    versions, policy.details["default_version"] = _requested_version(call, policy)
    _save(call, policy, versions)


def _delete_version(call: Call) -> None:
    policy = call.get_for_change("policy")
    versions, name = _requested_version(call, policy)
    if name == policy.details["default_version"]:
        raise IamError("DeleteConflict", f"{name} is the default version. Set another one first.")
    del versions[name]
    _save(call, policy, versions)


_FILTERS = f"PathPrefix PolicyUsageFilter {PAGED}"
ACTIONS = {
    "CreatePolicy": Action(_create, "policy", "PolicyName Path PolicyDocument Description Tags"),
    "GetPolicy": Action(_get, "policy", "PolicyArn"),
    "ListPolicies": Action(_list, "policy", f"Scope OnlyAttached {_FILTERS}"),
    "ListEntitiesForPolicy": Action(_list_holders, "policy", f"PolicyArn EntityFilter {_FILTERS}"),
    "DeletePolicy": Action(_delete, "policy", "PolicyArn"),
    "CreatePolicyVersion": Action(
        _create_version, "policy", "PolicyArn PolicyDocument SetAsDefault"
    ),
    "GetPolicyVersion": Action(_get_version, "policy", "PolicyArn VersionId"),
    "ListPolicyVersions": Action(_list_versions, "policy", f"PolicyArn {PAGED}"),
    "SetDefaultPolicyVersion": Action(_set_default_version, "policy", "PolicyArn VersionId"),
    "DeletePolicyVersion": Action(_delete_version, "policy", "PolicyArn VersionId"),
}
