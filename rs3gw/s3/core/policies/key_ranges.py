"""Evaluates a caller's own policies for all keys with a prefix, such as those a rule writes."""

from collections.abc import Iterable, Sequence
from dataclasses import dataclass, replace
from itertools import chain

from rs3gw.s3.core.policies.decision import Rights
from rs3gw.s3.core.policies.model import Context, Policy, PolicyQuery, Statement


@dataclass(frozen=True, slots=True)
class KeyRange:
    """All objects of a bucket whose keys start with a prefix."""

    bucket: str
    prefix: str = ""

    @property
    def arn_start(self) -> str:
        return f"arn:aws:s3:::{self.bucket}/{self.prefix}"

    def __str__(self) -> str:
        return f"{self.arn_start}*"


def allows_all_keys(
    rights: Rights, actions: Sequence[str], keys: KeyRange, context: Context
) -> bool:
    """Return whether one of the actions is allowed for every key, and none is denied for any."""
    queries = [PolicyQuery(rights.principal, action, keys.arn_start, context) for action in actions]
    required = [rights.policies, *rights.limits] if rights.principal.is_user else rights.limits
    is_allowed = all(
        any(
            one.allows and _covers_whole_prefix(one, query)
            for one in _statements(policies)
            for query in queries
        )
        for policies in required
    )
    return is_allowed and not denies_any_key(rights, actions, keys, context)


def denies_any_key(
    rights: Rights, actions: Sequence[str], keys: KeyRange, context: Context
) -> bool:
    """Return whether one of the actions is denied explicitly for some key."""
    queries = [PolicyQuery(rights.principal, action, keys.arn_start, context) for action in actions]
    own = rights.policies if rights.principal.is_user else ()
    statements = _statements(chain(own, *rights.limits))
    return any(
        not one.allows and _overlaps_prefix(one, query) for one in statements for query in queries
    )


def with_bucket_denials(rights: Rights, bucket_policy: Policy | None) -> Rights:
    """Return a user's rights with what a bucket policy denies it in every request."""
    if bucket_policy is None:
        return rights
    denials = (
        one for one in bucket_policy.statements if not (one.allows or one.depends_on_request)
    )
    return replace(rights, policies=(*rights.policies, Policy(tuple(denials))))


def _statements(policies: Iterable[Policy]) -> Iterable[Statement]:
    return chain.from_iterable(policy.statements for policy in policies)


def _covers_whole_prefix(statement: Statement, query: PolicyQuery) -> bool:
    """Return whether a statement applies to every resource that starts with the queried one."""
    is_named = (
        not _matches_some_key(statement, query)
        if statement.not_resources
        else _matches_all_keys(statement, query)
    )
    return is_named and _applies_ignoring_resource(statement, query)


def _overlaps_prefix(statement: Statement, query: PolicyQuery) -> bool:
    """Return whether a statement applies to some resource that starts with the queried one."""
    is_named = (
        not _matches_all_keys(statement, query)
        if statement.not_resources
        else _matches_some_key(statement, query)
    )
    return is_named and _applies_ignoring_resource(statement, query)


def _matches_all_keys(statement: Statement, query: PolicyQuery) -> bool:
    return any(
        one.matches_all_with_prefix(query.resource, query.lookup) for one in statement.resources
    )


def _matches_some_key(statement: Statement, query: PolicyQuery) -> bool:
    return any(
        one.matches_some_with_prefix(query.resource, query.lookup) for one in statement.resources
    )


def _applies_ignoring_resource(statement: Statement, query: PolicyQuery) -> bool:
    """Return whether a statement applies, whatever the resource is."""
    return replace(statement, resources=(), not_resources=True).applies(query)
