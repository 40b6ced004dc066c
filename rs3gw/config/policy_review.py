"""Reviews the policies that a plan changes. Those that stay as they are can never stop a plan."""

from collections.abc import Iterable

from rs3gw.config.core.document import BadConfiguration, Fields
from rs3gw.config.core.plan import Change
from rs3gw.config.sections.section import compact_json
from rs3gw.s3.core.policies import review
from rs3gw.s3.core.policies.policy_parser import PolicyError


def _policies_by_path(fields: Fields) -> dict[tuple[str, ...], Fields]:
    """Return the policies of an object by their path in it."""
    if fields.get("policy"):
        return {("policy",): fields["policy"]}
    return {("policies", name): one for name, one in fields.get("policies", {}).items()}


def check_changes(changes: Iterable[Change]) -> list[str]:
    """Return the warnings about new and changed policies.

    Raises:
        BadConfiguration: One of them would be refused.
    """
    problems, warnings = [], []
    for change in changes:
        bucket = change.name if change.kind.section == "buckets" else ""
        before = _policies_by_path(change.before)
        for path, policy in _policies_by_path(change.after).items():
            if policy == before.get(path):
                continue
            text = compact_json(policy)
            try:
                review.validate_policy(
                    text, bucket=bucket, stored=compact_json(before.get(path, {}))
                )
            except PolicyError as error:
                problems.append(change.problem(error.reason, *path, *error.path))
            else:
                found = review.warnings(text, bucket=bucket)
                warnings += [f"{change}, {'.'.join(path)}: {warning}" for warning in found]
    if problems:
        raise BadConfiguration(problems)
    return warnings
