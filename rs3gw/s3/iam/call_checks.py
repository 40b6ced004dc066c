"""Refuses calls that the caller may not make, and changes that this region must not take."""

from rs3gw.people.core.roles import TeamRole
from rs3gw.s3 import policy_context, standby_refusals
from rs3gw.s3.accounts import access_keys, users
from rs3gw.s3.accounts.core import member_users
from rs3gw.s3.accounts.iam_entities import Entity, Kind
from rs3gw.s3.core.policies.condition_keys import RequestContext
from rs3gw.s3.iam.core.iam_decision import IamContext, Values, is_allowed, tag_conditions
from rs3gw.s3.iam.core.query_protocol import IamError
from rs3gw.s3.iam.iam_calls import NAMED_BY, Call
from rs3gw.s3.request import S3Request

_LISTS = ("ListUsers", "ListGroups", "ListPolicies")


def authorize(request: S3Request, call: Call, kind: Kind | None) -> None:
    rights, name = call.caller.rights, call.parameters["Action"]
    if rights is None:
        return
    if rights.limits or rights.issued_at:
        message = "Temporary credentials and keys with a policy cannot use IAM. Use another key."
        raise IamError("AccessDenied", message)
    is_member = bool(member_users.member_id_in(call.caller.user_id))
    if is_member and _role_of(call.caller.user_id) is not TeamRole.OWNER:
        raise IamError("AccessDenied", "Only the owners of a team can use IAM. Ask one of them.")
    entity = _existing_resource(call, kind) if kind else None
    actions = [f"iam:{name}"]
    if kind and call.parameters.tags():
        actions.append(f"iam:Tag{kind.title()}")
    facts = policy_context.request_facts(request, rights, "")
    facts.action = actions[0]
    context = IamContext(RequestContext(facts), _condition_keys(call, entity))
    arns = _resource_arns(call, kind, entity) if kind else ["*"]
    for action in actions:
        if not all(
            is_allowed(rights, action, arn, context, is_team_owner=is_member) for arn in arns
        ):
            raise IamError(
                "AccessDenied",
                f"{call.author} is not authorized to perform {action} on this resource. Only a "
                "policy that was saved through IAM can allow that.",
            )


def _role_of(user_id: str) -> TeamRole | None:
    user = users.find_user(user_id)
    return member_users.role_in(user.policies) if user else None


def _existing_resource(call: Call, kind: Kind) -> Entity | None:
    action = call.parameters["Action"]
    if action in (*_LISTS, f"Create{kind.title()}"):
        return None
    if action == "GetAccessKeyLastUsed":
        key = access_keys.find_key(call.parameters["AccessKeyId"])
        return call.user_with_id(key.owner) if key else None
    if kind == "user" and not call.parameters.get("UserName"):
        return call.user_with_id(call.caller.user_id)
    return call.find(kind)


def _resource_arns(call: Call, kind: Kind, entity: Entity | None) -> list[str]:
    """Return the ARN as it is stored, so that no spelling evades a Deny; for a rename, both."""
    given, start = call.parameters, f"arn:aws:iam::{call.number}:{kind}"
    if entity is None:
        if kind == "policy" and given.get("PolicyArn"):
            return [given["PolicyArn"]]
        return [
            start
            + given.get("Path", given.get("PathPrefix", "/"))
            + given.get(f"{kind.title()}Name")
        ]
    if kind == "policy":
        return [entity.arn]
    new_name = given.get(f"New{NAMED_BY[kind]}", entity.name)
    return [entity.arn, start + given.get("NewPath", entity.path) + new_name]


def _condition_keys(call: Call, entity: Entity | None) -> dict[str, Values]:
    added, present = call.parameters.tags(), entity.tags if entity else {}
    keys = {
        **tag_conditions("aws:RequestTag", added),
        **tag_conditions("aws:ResourceTag", present),
        **tag_conditions("iam:ResourceTag", present),
        "aws:tagkeys": (*added, *call.parameters.tag_keys()),
    }
    if call.parameters.get("PolicyArn") and (policy := call.find("policy")):
        keys["iam:policyarn"] = (policy.arn,)
    return keys


def check_region_takes_change(call: Call) -> None:
    """A key can always be revoked: that may be urgent."""
    if (
        call.parameters["Action"] == "DeleteAccessKey"
        or call.parameters.get("Status") == "Inactive"
    ):
        return
    standby_refusals.refuse_account_change(call.account)
