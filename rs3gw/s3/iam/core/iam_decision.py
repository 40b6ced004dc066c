"""Whether the policies of a user allow an action of IAM."""

from collections.abc import Mapping
from dataclasses import dataclass

from rs3gw.s3.core.policies.decision import Rights
from rs3gw.s3.core.policies.model import Context, PolicyQuery

Values = tuple[str, ...]


@dataclass(frozen=True, slots=True)
class IamContext:
    """The condition keys of any request, and those of IAM by their lower-case names."""

    general: Context
    own: Mapping[str, Values]

    def get(self, key: str, default: Values, /) -> Values:
        return self.own.get(key) or self.general.get(key, default)


def tag_conditions(family: str, tags: Mapping[str, str]) -> dict[str, Values]:
    return {f"{family}/{key}".lower(): (value,) for key, value in tags.items()}


def is_allowed(
    rights: Rights, action: str, arn: str, context: Context, *, is_team_owner: bool
) -> bool:
    """Any policy can deny, but only those that came through IAM can allow."""
    principal = rights.principal
    by_id = arn.replace(f"::{principal.number}:", f"::{principal.account}:", 1)
    query = PolicyQuery(principal, action, arn, context, resource_alias=by_id)
    decisions = {(policy.decide(query), policy.is_from_iam) for policy in rights.policies}
    if any(decision == "deny" for decision, _ in decisions):
        return False
    return is_team_owner or ("allow", True) in decisions
