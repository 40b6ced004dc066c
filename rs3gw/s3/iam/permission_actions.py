"""Gives users and groups their inline policies, managed policies and groups."""

from collections.abc import Callable
from functools import partial
from urllib.parse import quote

from rs3gw.s3.accounts import cached_users, iam_entities
from rs3gw.s3.accounts.core import checks, iam_records
from rs3gw.s3.accounts.iam_entities import Entity, Kind
from rs3gw.s3.core import xml
from rs3gw.s3.iam.core.query_protocol import IamError, check_limit, list_xml
from rs3gw.s3.iam.iam_calls import LISTED_IN, NAMED_BY, PAGED, Action, Call, entity_xml, no_such

# Each S3 request of a user evaluates all these policies.
LINKS_MAX: dict[Kind, int] = {"group": 10, "policy": 20}


def _inline_policies(call: Call, holder: Entity) -> tuple[dict[str, str], str]:
    """Return all inline policies, and the requested name as they spell it."""
    policies, name = holder.read().get("policies", {}), call.parameters["PolicyName"]
    similar = (one for one in policies if one.lower() == name.lower())
    return policies, name if name in policies else next(similar, name)


def _save_inline(call: Call, holder: Entity, policies: dict[str, str], changed: str) -> None:
    if holder.kind == "group":
        call.save(holder, policies=policies)
        return
    if _is_denial_of_admin(holder, changed):
        message = f"An admin gave {holder.name} the Deny in {changed}. Ask an admin to change it."
        raise IamError("AccessDenied", message)
    names = (iam_records.inline_names(holder.read()) | {changed}) & policies.keys()
    digests = {name: iam_records.digest(policies[name]) for name in sorted(names)}
    call.save(holder, policies=policies, iam_policies=digests)


def _is_denial_of_admin(user: Entity, name: str) -> bool:
    value = user.read()
    text = value.get("policies", {}).get(name)
    if text is None or name in iam_records.inline_names(value):
        return False
    return cached_users.parse_cached_policy(text).has_deny


def _put_inline(kind: Kind, call: Call) -> None:
    holder = call.get(kind)
    policies, name = _inline_policies(call, holder)
    if problem := checks.policy_name_problem(name):
        raise IamError("ValidationError", problem)
    policies[name] = call.parameters.document()
    check_limit(len(policies), checks.POLICIES_MAX, f"inline policies for a {kind}")
    _save_inline(call, holder, policies, name)


def _get_inline(kind: Kind, call: Call) -> str:
    holder = call.get(kind)
    policies, name = _inline_policies(call, holder)
    if name not in policies:
        raise no_such(f"{kind} policy", name)
    policy = xml.tags(PolicyName=name, PolicyDocument=quote(policies[name], safe=""))
    return xml.tag(NAMED_BY[kind], holder.name) + policy


def _delete_inline(kind: Kind, call: Call) -> None:
    holder = call.get(kind)
    policies, name = _inline_policies(call, holder)
    if policies.pop(name, None) is None:
        raise no_such(f"{kind} policy", name)
    _save_inline(call, holder, policies, name)


def _list_inline(kind: Kind, call: Call) -> str:
    names, ending = call.parameters.page(call.get(kind).read().get("policies", {}), str)
    return list_xml("PolicyNames", map(xml.escape_text, names)) + ending


def _linked_ids(holder: Entity, kind: Kind) -> set[str]:
    return set(holder.read().get(LISTED_IN[kind], []))


def _link(holder_kind: Kind, kind: Kind, call: Call) -> None:
    holder = call.get(holder_kind)
    linked = _linked_ids(holder, kind) | {call.get(kind).entity_id}
    what = f"{LISTED_IN[kind].replace('_', ' ')} for a {holder_kind}"
    check_limit(sum(map(iam_records.is_of_iam, linked)), LINKS_MAX[kind], what)
    call.save(holder, **{LISTED_IN[kind]: sorted(linked)})


def _unlink(holder_kind: Kind, kind: Kind, call: Call) -> None:
    holder, other = call.get(holder_kind), call.get(kind)
    linked = _linked_ids(holder, kind)
    if kind == "policy" and other.entity_id not in linked:
        raise IamError("NoSuchEntity", f"The policy {other.arn} is not attached to {holder.name}.")
    call.save(holder, **{LISTED_IN[kind]: sorted(linked - {other.entity_id})})


def _list_attached(kind: Kind, call: Call) -> str:
    linked = _linked_ids(call.get(kind), "policy")
    policies = (*iam_entities.BUILT_IN, *call.entities("policy"))
    return call.page_xml(
        "AttachedPolicies",
        (one for one in policies if one.entity_id in linked),
        lambda one: xml.tags(PolicyName=one.name, PolicyArn=one.arn),
    )


def _list_groups_of_user(call: Call) -> str:
    linked = _linked_ids(call.get("user"), "group")
    groups = (one for one in call.entities("group") if one.entity_id in linked)
    return call.page_xml("Groups", groups, entity_xml)


def _actions_of(kind: Kind) -> dict[str, Action]:
    noun = kind.title()
    actions: dict[str, tuple[Callable[[Call], str | None], str]] = {
        f"Put{noun}Policy": (partial(_put_inline, kind), "PolicyName PolicyDocument"),
        f"Get{noun}Policy": (partial(_get_inline, kind), "PolicyName"),
        f"Delete{noun}Policy": (partial(_delete_inline, kind), "PolicyName"),
        f"List{noun}Policies": (partial(_list_inline, kind), PAGED),
        f"Attach{noun}Policy": (partial(_link, kind, "policy"), "PolicyArn"),
        f"Detach{noun}Policy": (partial(_unlink, kind, "policy"), "PolicyArn"),
        f"ListAttached{noun}Policies": (partial(_list_attached, kind), f"PathPrefix {PAGED}"),
    }
    return {name: Action(run, kind, f"{noun}Name {more}") for name, (run, more) in actions.items()}


ACTIONS = {
    **_actions_of("user"),
    **_actions_of("group"),
    "AddUserToGroup": Action(partial(_link, "user", "group"), "group", "GroupName UserName"),
    "RemoveUserFromGroup": Action(partial(_unlink, "user", "group"), "group", "GroupName UserName"),
    "ListGroupsForUser": Action(_list_groups_of_user, "user", f"UserName {PAGED}"),
}
