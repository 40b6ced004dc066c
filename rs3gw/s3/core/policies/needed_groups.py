"""Which of a web identity's groups the conditions on `jwt:groups` need."""

import hashlib
from collections.abc import Iterable, Sequence
from dataclasses import dataclass

from rs3gw.s3.core.policies.condition_operators import Condition
from rs3gw.s3.core.policies.model import Policy

KEY = "jwt:groups"


@dataclass(frozen=True, slots=True)
class GroupConditions:
    """The conditions on `jwt:groups` in some policies.

    Attributes:
        digest: Identifies those that could allow more if a group were left out.
    """

    conditions: frozenset[Condition]
    digest: str

    def needed(self, groups: Sequence[str]) -> list[str]:
        """Return a part of the groups for which each condition has the same result as for all."""
        variables: list[str] = []
        kept: dict[tuple[bool, ...], str] = {}
        for group in groups:
            results = tuple(c.holds((group,), variables.append) for c in self.conditions)
            kept.setdefault(results, group)
        if variables:
            # The results depend on the request.
            return list(groups)
        # With a single group left, the variable `${jwt:groups}` would get a value.
        return sorted({*kept.values(), *sorted(set(groups))[:2]})


def group_conditions(policies: Iterable[Policy]) -> GroupConditions:
    found = {
        (condition, statement.allows)
        for policy in policies
        for statement in policy.statements
        for condition in statement.conditions
        if condition.key == KEY
    }
    restricting = sorted(
        repr((condition, allows))
        for condition, allows in found
        if not allows or condition.negated or condition.qualifier == "ForAllValues"
    )
    digest = hashlib.sha256("\n".join(restricting).encode()).hexdigest()[:32]
    return GroupConditions(frozenset(condition for condition, _ in found), digest)
