"""Rewrites a bucket policy for a copy that has another name, other keys or other tags.

A statement is rewritten so that it says the same about the copies. Where that is not possible, the
copy must not be more open than its source: an Allow is left out, and a Deny covers more.
"""

import json
import re
from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from fnmatch import fnmatchcase
from typing import Any

from replication.core.rules import Rule

POLICY_BYTES_MAX = 20480
_VERSION_WITH_VARIABLES = "2012-10-17"
_ARN_START = "arn:aws:s3:::"
_ARN = re.compile(r"arn:aws[a-z-]*:s3::[^:/]*:(.+)", re.DOTALL)
_PART = re.compile(r"\$\{[^{}]*[^{}\s][^{}]*\}|.", re.DOTALL)
_PREFIX_KEY = "s3:prefix"
_TAG_KEY = "s3:existingobjecttag/"
_BY_VARIABLE = "a variable stands for a part of the name that the rule replaces"
_BY_RULES = "the rules give keys different prefixes"
_BY_PREFIX = "its conditions on s3:prefix cannot be written for the new keys"

Statement = dict[str, Any]


@dataclass(frozen=True, slots=True, kw_only=True)
class Renaming:
    """How the copies of a bucket differ from their originals.

    Attributes:
        prefixes: Each rule's old and new prefix of keys; ("", "") for a rule that keeps keys.
        changed_tags: Patterns for the names of tags that rules set or remove.
        other_source: A bucket whose objects may be under the same keys there; "" for none.
    """

    source: str
    target: str
    prefixes: frozenset[tuple[str, str]] = frozenset({("", "")})
    changed_tags: tuple[str, ...] = ()
    other_source: str = ""

    @classmethod
    def of(cls, rules: Sequence[Rule]) -> Renaming:
        """Return what the rules from one bucket to one region change; there is at least one."""
        steps = [next(iter(rule.renames), {}) for rule in rules]
        prefixes = [(str(step.get("from", "")), str(step.get("to", ""))) for step in steps]
        tags = [step for rule in rules for step in rule.transforms if step.get("kind") == "tags"]
        return cls(
            source=rules[0].bucket,
            target=rules[0].target_bucket,
            prefixes=frozenset(("", "") if old == new else (old, new) for old, new in prefixes),
            changed_tags=tuple(
                name for step in tags for name in (*step.get("set", {}), *step.get("remove", []))
            ),
        )

    @property
    def keeps_keys(self) -> bool:
        return self.prefixes == {("", "")}

    @property
    def changes_only_name(self) -> bool:
        return self.keeps_keys and not self.changed_tags


@dataclass(frozen=True, slots=True)
class RewrittenPolicy:
    """The policy of a copy; `text` is None for none. `notes` name what could not be kept."""

    text: str | None
    notes: tuple[str, ...] = ()


class _RewriteError(Exception):
    """A part of a statement cannot be rewritten; the message says why."""


def rewrite_policy(text: str, renaming: Renaming) -> RewrittenPolicy:
    """Return the policy for a copy.

    A policy that the source cannot read denies everything there. It is copied as it is.
    """
    is_same = renaming.source == renaming.target and renaming.changes_only_name
    parsed = None if is_same else _parse(text, renaming.source)
    if parsed is None:
        return RewrittenPolicy(text)
    document, statements = parsed
    fitter = _StatementRewriter(
        renaming, has_variables=document.get("Version") == _VERSION_WITH_VARIABLES
    )
    fitted = [
        new
        for number, statement in enumerate(statements, start=1)
        if (new := fitter.statement(statement, number))
    ]
    if fitted == statements:
        return RewrittenPolicy(text)
    if len(_dump(document, fitted).encode()) > POLICY_BYTES_MAX:
        fitted = [statement for statement in fitted if statement["Effect"] == "Deny"]
        fitter.notes.append(
            f"The copy's policy would have more than {POLICY_BYTES_MAX} bytes, so its Allow "
            "statements stay here. Shorten the policy."
        )
    return RewrittenPolicy(_dump(document, fitted) if fitted else None, tuple(fitter.notes))


def _parse(text: str, bucket: str) -> tuple[dict[str, Any], list[Statement]] | None:
    """Return a policy and its statements; None if it is not a policy of this bucket."""
    try:
        document = json.loads(text, parse_float=str)
        statements = _as_list(document["Statement"])
        for statement in statements:
            names = [
                _pattern(one).partition("/")[0]
                for one in _as_list(statement[_resource_field(statement)])
            ]
            is_of_bucket = all(_matches(list(name), bucket) for name in names)
            has_keys = all(isinstance(one, dict) for one in statement.get("Condition", {}).values())
            if statement["Effect"] not in ("Allow", "Deny") or not is_of_bucket or not has_keys:
                return None
    except ValueError, LookupError, TypeError, AttributeError, RecursionError:
        return None
    return document, statements


def _dump(document: Mapping[str, Any], statements: Sequence[Statement]) -> str:
    return json.dumps(
        {**document, "Statement": statements}, separators=(",", ":"), ensure_ascii=False
    )


def _as_list(value: Any) -> list[Any]:
    return value if isinstance(value, list) else [value]


def _resource_field(statement: Statement) -> str:
    return "NotResource" if "NotResource" in statement else "Resource"


def _pattern(resource: str) -> str:
    """Return the `bucket/key` pattern of a resource; raise `ValueError` if it has none."""
    if resource == "*":
        return resource
    if arn := _ARN.fullmatch(resource):
        return arn[1]
    raise ValueError(resource)


def _is_variable(part: str) -> bool:
    return len(part) > 1 and part[2:-1].strip() not in ("*", "?", "$")


def _match_positions(parts: Sequence[str], start: str) -> list[int]:
    """Return the possible positions in a pattern after it has matched `start`.

    Raises:
        _NoFitError: That depends on a variable.
    """
    positions = {0}
    for char in start:
        following = set()
        for position in _skip_wildcards(parts, positions) - {len(parts)}:
            part = parts[position]
            if _is_variable(part):
                raise _RewriteError(_BY_VARIABLE)
            if part == "*":
                following.add(position)
            elif part == "?" or (part[2:-1].strip() or part) == char:
                following.add(position + 1)
        positions = following
    return sorted(positions)


def _skip_wildcards(parts: Sequence[str], positions: Iterable[int]) -> set[int]:
    reached = set(positions)
    for position in sorted(reached):
        end = position
        while end < len(parts) and parts[end] == "*" and end + 1 not in reached:
            end += 1
            reached.add(end)
    return reached


def _suffix_patterns(parts: Sequence[str], start: str) -> list[str]:
    """Return patterns for the suffixes after `start` in the texts that a pattern matches."""
    rests = ["".join(parts[position:]) for position in _match_positions(parts, start)]
    return ["*"] if any(rest and not rest.strip("*") for rest in rests) else rests


def _matches(parts: Sequence[str], text: str) -> bool:
    return len(parts) in _skip_wildcards(parts, _match_positions(parts, text))


class _StatementRewriter:
    """Rewrites the statements of one policy, and notes those that change their meaning."""

    def __init__(self, renaming: Renaming, *, has_variables: bool) -> None:
        self._renaming = renaming
        self._has_variables = has_variables
        self._problems: list[str] = []
        self.notes: list[str] = []

    def statement(self, statement: Statement, number: int) -> Statement | None:
        """Return a statement for the copy; None if there is none."""
        self._problems = []
        denies = statement["Effect"] == "Deny"
        fitted = self._with_resources(statement, denies=denies)
        if fitted is None and not self._problems:
            # It is only about keys that are not copied.
            return None
        if not denies and (other := self._renaming.other_source):
            self._problems.append(f"it would also open the copies of the bucket {other}")
        conditions = self._conditions(statement.get("Condition", {}), denies=denies)
        if conditions is None:
            return None
        if self._problems:
            name = statement.get("Sid") or number
            effect = "denies more in the copy" if denies else "stays here"
            self.notes.append(f"Statement {name} of the policy {effect}: {self._problems[0]}.")
        if fitted is None or (self._problems and not denies):
            return None
        fitted.pop("Condition", None)
        return fitted | ({"Condition": conditions} if conditions else {})

    def _with_resources(self, statement: Statement, *, denies: bool) -> Statement | None:
        field, bucket = _resource_field(statement), _ARN_START + self._renaming.target
        is_negated = field == "NotResource"
        if is_negated and not denies and any(new for _, new in self._renaming.prefixes):
            self._problems.append("NotResource would allow keys outside the rule's new prefix")
        resources: list[str] = []
        for resource in _as_list(statement[field]):
            try:
                resources += self._resources(resource, denies=denies)
            except _RewriteError as error:
                self._problems.append(str(error))
                resources += [] if is_negated else self._widened(resource)
        resources = list(dict.fromkeys(resources))
        if resources:
            is_single = len(resources) == 1 and isinstance(statement[field], str)
            return {**statement, field: resources[0] if is_single else resources}
        if not is_negated:
            return None
        rest = {name: value for name, value in statement.items() if name != field}
        return rest | {"Resource": [bucket, f"{bucket}/*"]}

    def _resources(self, resource: str, *, denies: bool) -> list[str]:
        renaming, parts = self._renaming, self._parts(_pattern(resource))
        if renaming.keeps_keys and (resource == "*" or renaming.source == renaming.target):
            return [resource]
        bucket = _ARN_START + renaming.target
        found = [bucket] if _matches(parts, renaming.source) else []
        keys = _suffix_patterns(parts, f"{renaming.source}/")
        # A Deny of all objects is also for those that the copy has outside the new prefix.
        if keys and not renaming.keeps_keys and not (denies and keys == ["*"]):
            keys = self._new_keys(keys)
        return found + [f"{bucket}/{key}" for key in keys if key]

    def _new_keys(self, patterns: Sequence[str]) -> list[str]:
        if len(self._renaming.prefixes) > 1 and patterns != ["*"]:
            raise _RewriteError(_BY_RULES)
        return [
            self._escaped(new) + rest
            for old, new in sorted(self._renaming.prefixes)
            for pattern in patterns
            for rest in _suffix_patterns(self._parts(pattern), old)
        ]

    def _widened(self, resource: str) -> list[str]:
        """Return resources that cover at least the copies of what a resource covers."""
        bucket, source = _ARN_START + self._renaming.target, self._renaming.source
        parts = ["*" if _is_variable(one) else one for one in self._parts(_pattern(resource))]
        found = [bucket] if _matches(parts, source) else []
        for old, new in sorted(self._renaming.prefixes):
            start = re.sub(r"[*$]", "?", new)
            found += [
                f"{bucket}/{start}{rest}" for rest in _suffix_patterns(parts, f"{source}/{old}")
            ]
        return found

    def _parts(self, pattern: str) -> list[str]:
        return _PART.findall(pattern) if self._has_variables else list(pattern)

    def _escaped(self, prefix: str) -> str:
        if self._has_variables:
            return re.sub(r"[*?$]", r"${\g<0>}", prefix)
        if "*" in prefix or "?" in prefix:
            raise _RewriteError("the rule's new prefix has a wildcard character")
        return prefix

    def _conditions(self, conditions: Mapping[str, Any], *, denies: bool) -> dict[str, Any] | None:
        """Return the rewritten conditions; None if the statement never applies to the copy."""
        fitted: dict[str, dict[str, Any]] = {}
        for operator, keys in conditions.items():
            for key, values in keys.items():
                try:
                    new = self._values(operator, key, values, denies=denies)
                except _RewriteError as error:
                    self._problems.append(str(error))
                    continue
                if new != []:
                    fitted.setdefault(operator, {})[key] = new
                elif denies:
                    # Its values name no copied key. In an Allow it is negated, and always holds.
                    return None
        return fitted

    def _values(self, operator: str, key: str, values: Any, *, denies: bool) -> Any:
        name, renaming = key.lower(), self._renaming
        tag = name.removeprefix(_TAG_KEY)
        if tag != name and any(fnmatchcase(tag, one.lower()) for one in renaming.changed_tags):
            raise _RewriteError(f"the rule changes the tag {tag}")
        kind = operator.lower().rpartition(":")[2].removesuffix("ifexists")
        if name != _PREFIX_KEY or renaming.keeps_keys or kind == "null":
            return values
        if len(renaming.prefixes) > 1:
            raise _RewriteError(_BY_RULES)
        if kind.replace("not", "") not in ("stringequals", "stringlike"):
            raise _RewriteError(_BY_PREFIX)
        restricts = denies != ("not" in kind)
        fitted = [
            new
            for value in _as_list(values)
            for new in self._listing_prefixes(str(value), kind, restricts=restricts)
        ]
        if not fitted and (not restricts or kind != operator.lower()):
            raise _RewriteError(_BY_PREFIX)
        return list(dict.fromkeys(fitted))

    def _listing_prefixes(self, value: str, kind: str, *, restricts: bool) -> Iterator[str]:
        """Yield the prefixes of listings of the copy that correspond to a value of s3:prefix."""
        [(old, new)] = self._renaming.prefixes
        parts = self._parts(value)
        is_like = kind.endswith("like")
        if not is_like:
            parts = [f"${{{part}}}" if part in "*?" else part for part in parts]
        start = self._escaped(new) if is_like or self._has_variables else new
        for position in _match_positions(parts, old):
            yield start + "".join(self._parts(value)[position:])
        # A listing with a shorter prefix shows all copies too.
        if restricts and any(_matches(parts, old[:size]) for size in range(len(old) + 1)):
            for size in range(len(new) + 1):
                yield self._escaped(new[:size]) if is_like or self._has_variables else new[:size]
