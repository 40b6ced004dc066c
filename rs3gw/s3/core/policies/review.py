"""Finds the parts of a well-formed policy that cannot have an effect.

A mistake that can only grant less is a warning: vendors publish such policies. Of the others, those
that Amazon refuses are refused when a policy is saved. A stored policy is never refused: it was
accepted when it was saved.
"""

import json
from collections.abc import Iterator
from contextlib import suppress
from dataclasses import dataclass, replace
from functools import lru_cache
from itertools import islice

from rs3gw.common.json_text import Path, position_of
from rs3gw.s3.core.policies import action_names, condition_keys
from rs3gw.s3.core.policies.action_names import Action
from rs3gw.s3.core.policies.condition_operators import Condition
from rs3gw.s3.core.policies.model import Policy, Statement
from rs3gw.s3.core.policies.policy_parser import PolicyError, parse_bucket_policy, parse_user_policy
from rs3gw.s3.core.policies.suggestions import MISSPELLED, did_you_mean, suggest_action, suggest_key
from rs3gw.s3.core.policies.wildcard import Pattern, Variable, no_variables

WARNINGS_MAX = 20
_ARN = "arn:aws:s3:::"
_OWN_SERVICES = ("s3:", "sts:")
_BAD_ACTION = "Policy has invalid action"
_BAD_KEY = "Policy has an invalid condition key"
_BAD_RESOURCE = "Action does not apply to any resource(s) in statement"
_BAD_COMBINATION = "Conditions do not apply to combination of actions and resources in statement"


@dataclass(frozen=True, slots=True)
class Finding:
    """A part of a statement that has no effect.

    Attributes:
        path: Leads to the part from its statement.
        refusal: Amazon's error message for the policy; "" if it can be saved.
        never_matches: Whether the whole statement applies to no request.
    """

    message: str
    path: Path = ()
    refusal: str = ""
    never_matches: bool = False


@dataclass(frozen=True, slots=True)
class Review:
    """The warnings about a policy, and whether one of its statements can never match."""

    warnings: tuple[str, ...] = ()
    never_matches: bool = False


def validate_policy(text: str | bytes, *, bucket: str = "", stored: str = "") -> Policy:
    """Return a policy that may be saved: that of a bucket, or else one for users.

    Args:
        stored: The policy that it replaces. Saving the same statements again is always accepted.

    Raises:
        PolicyError: With the reason, the line and the column.
    """
    policy = _parse(text, bucket)
    with suppress(PolicyError):
        if stored and _parse(stored, bucket) == policy:
            return policy
    for index, statement in enumerate(policy.statements):
        for finding in _findings(statement, bucket):
            if finding.refusal:
                decoded = text if isinstance(text, str) else text.decode()
                path = (*_path_of_statement(decoded, index), *finding.path)
                reason = replace_surrogates(f"{finding.refusal}: {finding.message}")
                raise PolicyError(reason, path, position_of(decoded, path))
    return policy


@lru_cache(maxsize=1024)
def review(text: str, *, bucket: str = "") -> Review:
    """Return the warnings about a stored policy; "" means no policy."""
    if not text:
        return Review()
    try:
        policy = _parse(text, bucket)
    except PolicyError as error:
        return Review((f"This node cannot read the policy. {error.message}",))
    found = (
        (statement_name(statement, number), finding)
        for number, statement in enumerate(policy.statements, 1)
        for finding in _findings(statement, bucket)
    )
    # More than are shown, so that a late statement that never matches is not missed.
    first = list(islice(found, WARNINGS_MAX * 10))
    first.sort(key=lambda pair: not pair[1].never_matches)
    sentences = (
        f"Statement {name}{' can never match' if one.never_matches else ''}: {one.message}"
        for name, one in first[:WARNINGS_MAX]
    )
    return Review(
        tuple(map(replace_surrogates, sentences)), any(one.never_matches for _, one in first)
    )


def warnings(text: str, *, bucket: str = "") -> list[str]:
    return list(review(text, bucket=bucket).warnings)


def statement_name(statement: Statement, number: int) -> str:
    """Return such as `2 (NoDeletes)`."""
    sid = statement.source.get("Sid")
    return f"{number} ({sid[:100]})" if sid else str(number)


def replace_surrogates(text: str) -> str:
    """Replace halves of surrogate pairs, which JSON can name and no response can carry."""
    return text.encode(errors="replace").decode()


def _parse(text: str | bytes, bucket: str) -> Policy:
    return parse_bucket_policy(text, bucket=bucket) if bucket else parse_user_policy(text)


def _path_of_statement(text: str, index: int) -> Path:
    statements = json.loads(text.removeprefix("\ufeff"), parse_int=str)["Statement"]
    return ("Statement", index) if isinstance(statements, list) else ("Statement",)


def _element_values(statement: Statement, element: str) -> Iterator[tuple[str, Path]]:
    """Yield the values of an element or of its negation, each with its path."""
    name = element if element in statement.source else f"Not{element}"
    value = statement.source[name]
    if isinstance(value, list):
        yield from ((text, (name, index)) for index, text in enumerate(value))
    else:
        yield value, (name,)


def _findings(statement: Statement, bucket: str) -> Iterator[Finding]:
    named = {
        one for text, _ in _element_values(statement, "Action") for one in _actions_of(text, bucket)
    }
    actions = set(_actions_of("*", bucket)) - named if statement.not_actions else named
    is_served = any(action.is_served for action in actions)
    has_bad_names = False
    for finding in _review_actions(statement, bucket):
        has_bad_names = True
        yield replace(finding, never_matches=not is_served)
    if not (bucket or actions) and any(one.text.startswith("iam:") for one in statement.actions):
        if statement.allows:
            yield Finding("its actions are allowed only if the policy was saved through IAM.")
        return
    if not is_served and not has_bad_names:
        yield Finding("rs3gw serves none of its actions.", never_matches=True)
    if statement.principals and not statement.not_principals:
        yield from _review_principals(statement)
    if actions and not statement.not_resources:
        yield from _review_resources(statement, actions, bucket)
    yield from _review_variables(statement)
    for operator, key, condition in statement.conditions_with_spelling():
        for finding in _review_condition(key, condition, actions, bucket):
            refusal = "" if statement.allows and finding.never_matches else finding.refusal
            yield replace(finding, path=("Condition", operator, key), refusal=refusal)


def _actions_of(pattern: str, bucket: str) -> list[Action]:
    found = action_names.matching_actions(pattern)
    return [action for action in found if not bucket or action.scope != "account"]


def _review_actions(statement: Statement, bucket: str) -> Iterator[Finding]:
    """Policies of users may name the actions of other services, which are not checked."""
    refusal = "" if statement.allows and not statement.not_actions else _BAD_ACTION
    for text, path in _element_values(statement, "Action"):
        if _actions_of(text, bucket) or not (bucket or text.lower().startswith(_OWN_SERVICES)):
            continue
        if action_names.matching_actions(text):
            problem = "is not about one bucket or its objects. Put it into a policy for users."
        else:
            problem = f"matches no action.{did_you_mean(suggest_action(text))}"
        yield Finding(f"{text[:100]} {problem}", path, refusal)


def _review_principals(statement: Statement) -> Iterator[Finding]:
    # A role stands for its account when another region replicates.
    refs = statement.principals or ()
    if all(ref.kind in ("service", "other") and not ref.account for ref in refs):
        message = "services and federated providers send no requests here. Name teams or users."
        yield Finding(message, never_matches=True)


def _matchable_resource_kinds(resource: Pattern) -> set[str]:
    """Return the kinds of resource that a pattern can match."""
    if not resource.text.startswith(_ARN):
        is_wide = resource.matches_some_with_prefix(_ARN, lambda key: "")
        return {"account", "bucket", "object"} if is_wide else {"account"}
    name, slash, _ = resource.text.removeprefix(_ARN).partition("/")
    if slash:
        return {"account", "object"}
    # A star also matches a slash and a key.
    return {"account", "bucket", "object"} if "*" in name else {"account", "bucket"}


def _review_resources(statement: Statement, actions: set[Action], bucket: str) -> Iterator[Finding]:
    scopes = {
        scope for resource in statement.resources for scope in _matchable_resource_kinds(resource)
    }
    never_matches = all(action.scope not in scopes for action in actions)
    if statement.not_actions:
        return
    is_refused = bool(bucket) and not statement.allows
    for text, path in _element_values(statement, "Action"):
        named = _actions_of(text, bucket)
        if named and all(action.scope not in scopes for action in named):
            arn = _ARN + (bucket or "BUCKET") + ("/*" if named[0].scope == "object" else "")
            message = f"{text[:100]} needs a resource such as {arn}."
            yield Finding(message, path, _BAD_RESOURCE if is_refused else "", never_matches)


def _review_variables(statement: Statement) -> Iterator[Finding]:
    problems = [_variable_problem(resource) for resource in statement.resources]
    never_matches = all(problems) and not statement.not_resources
    for problem in filter(None, dict.fromkeys(problems)):
        yield Finding(problem, never_matches=never_matches)


def _variable_problem(resource: Pattern) -> str:
    tokens = (token for piece in resource.pieces for token in piece.tokens)
    variables = [token for token in tokens if isinstance(token, Variable)]
    if not variables and "${aws:" in resource.text:
        return 'variables need "Version": "2012-10-17".'
    for variable in variables:
        key = condition_keys.find(variable.key)
        if variable.default is None and (key is None or key.is_never_set):
            hint = "" if key else did_you_mean(suggest_key(variable.key))
            return f"the variable {variable.key[:100]} never has a value here.{hint}"
    return ""


def _review_condition(
    name: str, condition: Condition, actions: set[Action], bucket: str
) -> Iterator[Finding]:
    key, shown = condition_keys.find(name), name[:100]
    holds = condition.holds((), no_variables)
    result = f"so its condition {'always' if holds else 'never'} holds."
    if key is None:
        refusal = _BAD_KEY if _is_invalid_condition_key(name.lower(), bucket) else ""
        hint = did_you_mean(suggest_key(name)) if refusal else ""
        yield Finding(f"{shown} is unknown, {result}{hint}", (), refusal, not holds)
    elif key.is_never_set:
        message = f"{shown} is never set here, {result} rs3gw does not have {key.description}."
        yield Finding(message, never_matches=not holds)
    elif key.actions is not None and actions and key.actions.isdisjoint(a.name for a in actions):
        message = f"none of its actions has the key {shown}, {result}"
        # Amazon accepts a global key with any action.
        is_refused = bool(bucket) and not key.name.startswith("aws:")
        yield Finding(message, (), _BAD_COMBINATION if is_refused else "", not holds)


def _is_invalid_condition_key(name: str, bucket: str) -> bool:
    """Amazon accepts any global key and keeps adding some, so only misspelled ones are refused."""
    if name.startswith("aws:"):
        return bool(suggest_key(name, MISSPELLED))
    return bool(bucket) or ":" not in name or name.startswith((*_OWN_SERVICES, "jwt:"))
