"""The Condition element of policies: operators, compiled once and evaluated for each request.

A condition names an operator, a key of the request's context and values. One matching value is
enough. A negated operator holds when no value matches, also when the key is missing. `...IfExists`
holds without the key, `ForAllValues:` needs every value of the context to match and holds without
any, and `ForAnyValue:` needs one.
"""

import ipaddress
import re
from dataclasses import dataclass
from datetime import UTC, datetime
from decimal import Decimal

from rs3gw.s3.core.errors import S3Error
from rs3gw.s3.core.policies import account_numbers
from rs3gw.s3.core.policies.wildcard import Lookup, Pattern, compile_pattern

NUMBER = re.compile(r"[+-]?(?:[0-9]{1,64}(?:\.[0-9]{0,64})?|\.[0-9]{1,64})(?:[eE][+-]?[0-9]{1,3})?")
_EPOCH = datetime(1970, 1, 1, tzinfo=UTC)
_ARN_PARTS = 6
_COMPARISONS = {
    "Equals": (0,),
    "LessThan": (-1,),
    "LessThanEquals": (-1, 0),
    "GreaterThan": (1,),
    "GreaterThanEquals": (0, 1),
}
_POSITIVE = (
    "StringEquals", "StringEqualsIgnoreCase", "StringLike", "BinaryEquals", "Bool", "Null",
    "IpAddress", "ArnEquals", "ArnLike",
    *(kind + comparison for kind in ("Numeric", "Date") for comparison in _COMPARISONS),
)  # fmt: skip
_NEGATED = (
    "StringNotEquals", "StringNotEqualsIgnoreCase", "StringNotLike", "NotIpAddress",
    "ArnNotEquals", "ArnNotLike", "NumericNotEquals", "DateNotEquals",
)  # fmt: skip
# By lower-case name: the positive operator, and whether it is negated.
OPERATORS = {
    name.lower(): (name.replace("Not", ""), name in _NEGATED) for name in _POSITIVE + _NEGATED
}
_QUALIFIERS = {"forallvalues": "ForAllValues", "foranyvalue": "ForAnyValue"}


@dataclass(frozen=True, slots=True)
class Text:
    """A text or a pattern."""

    pattern: Pattern
    ignores_case: bool = False

    @property
    def is_fixed(self) -> bool:
        return self.pattern.is_fixed

    def matches(self, value: str, lookup: Lookup) -> bool:
        if not self.ignores_case:
            return self.pattern.matches(value, lookup)

        def lower_lookup(key: str) -> str | None:
            text = lookup(key)
            return None if text is None else text.lower()

        return self.pattern.matches(value.lower(), lower_lookup)


@dataclass(frozen=True, slots=True)
class Order:
    """A number, or a time in seconds since 1970, and the accepted results of comparing with it."""

    limit: Decimal
    outcomes: tuple[int, ...]
    is_date: bool
    is_fixed: bool = True

    def matches(self, value: str, _: Lookup) -> bool:
        given = _parse_time(value) if self.is_date else _parse_number(value)
        return given is not None and (given > self.limit) - (given < self.limit) in self.outcomes


@dataclass(frozen=True, slots=True)
class Network:
    network: ipaddress.IPv4Network | ipaddress.IPv6Network
    is_fixed: bool = True

    def matches(self, value: str, _: Lookup) -> bool:
        """An IPv4 address inside IPv6 counts as IPv4."""
        try:
            address = ipaddress.ip_address(value)
        except ValueError:
            return False
        mapped = address.ipv4_mapped if isinstance(address, ipaddress.IPv6Address) else None
        return (mapped or address) in self.network


@dataclass(frozen=True, slots=True)
class Arn:
    """An ARN of six parts, each a pattern of its own."""

    parts: tuple[Pattern, ...]

    @property
    def is_fixed(self) -> bool:
        return all(part.is_fixed for part in self.parts)

    def matches(self, value: str, lookup: Lookup) -> bool:
        texts = value.split(":", _ARN_PARTS - 1)
        return len(texts) == len(self.parts) and all(
            part.matches(text, lookup) for part, text in zip(self.parts, texts, strict=True)
        )


# One compiled value of a condition. It `is_fixed` if it names one value or range, not a pattern.
Check = Text | Order | Network | Arn


@dataclass(frozen=True, slots=True)
class Condition:
    """One key of a condition block.

    Attributes:
        operator: Without qualifier and suffix, e.g. "StringNotEquals".
        qualifier: "", "ForAllValues" or "ForAnyValue".
        if_exists: Whether the condition holds without the key.
        negated: Whether the condition holds when no check matches.
        numbers: What looks like the number of an account in its values.
    """

    operator: str
    key: str
    qualifier: str
    if_exists: bool
    negated: bool
    checks: tuple[Check, ...]
    numbers: frozenset[str] = frozenset()

    def holds(self, values: tuple[str, ...], lookup: Lookup) -> bool:
        """Return whether the condition holds; `values` is empty when the key is missing."""
        if self.operator == "Null":
            return self._any_check_matches("false" if values else "true", lookup)
        if not values:
            return self._holds_without_key()
        if self.qualifier == "ForAllValues":
            return all(self._holds_for(value, lookup) for value in values)
        if self.qualifier == "ForAnyValue":
            return any(self._holds_for(value, lookup) for value in values)
        return any(self._any_check_matches(value, lookup) for value in values) is not self.negated

    def _holds_without_key(self) -> bool:
        if self.qualifier == "ForAnyValue":
            return False
        return self.if_exists or self.negated or self.qualifier == "ForAllValues"

    def _holds_for(self, value: str, lookup: Lookup) -> bool:
        return self._any_check_matches(value, lookup) is not self.negated

    def _any_check_matches(self, value: str, lookup: Lookup) -> bool:
        return any(check.matches(value, lookup) for check in self.checks)


def _parse_number(text: str) -> Decimal | None:
    return Decimal(text) if NUMBER.fullmatch(text) else None


def _parse_time(text: str) -> Decimal | None:
    """Return an ISO 8601 date or a number in seconds since 1970; else None."""
    seconds = _parse_number(text)
    if seconds is not None:
        return seconds
    try:
        date = datetime.fromisoformat(text[:64])
    except ValueError:
        return None
    if date.tzinfo is None:
        date = date.replace(tzinfo=UTC)
    since = date - _EPOCH
    return Decimal(since.days * 86_400 + since.seconds) + Decimal(since.microseconds) / 1_000_000


def _invalid_value(operator: str, value: str) -> S3Error:
    return S3Error(
        "MalformedPolicy", f"Invalid value for {operator} in the policy: {value[:100]!a}"
    )


def _arn_parts(value: str) -> list[str]:
    """Split an ARN at its colons, except those in `${aws:username}`."""
    parts, inside = [""], False
    for match in re.finditer(r"\$\{|\}|:|[^:$}]+|\$", value):
        text = match[0]
        inside = text == "${" or (inside and text != "}")
        if text == ":" and not inside and len(parts) < _ARN_PARTS:
            parts.append("")
        else:
            parts[-1] += text
    return parts


def _compile_value(operator: str, value: str, *, variables: bool) -> Check:
    """Compile one value of a positive operator."""
    if operator.startswith(("String", "Binary")):
        ignores_case = operator.endswith("IgnoreCase")
        pattern = compile_pattern(
            value.lower() if ignores_case else value,
            variables=variables and operator != "BinaryEquals",
            wildcards=operator.endswith("Like"),
        )
        return Text(pattern, ignores_case)
    if operator in ("Bool", "Null"):
        if value.lower() not in ("true", "false"):
            raise _invalid_value(operator, value)
        return Text(compile_pattern(value.lower(), variables=False), ignores_case=True)
    if operator == "IpAddress":
        try:
            return Network(ipaddress.ip_network(value, strict=False))
        except ValueError:
            raise _invalid_value(operator, value) from None
    if operator.startswith("Arn"):
        parts = ["*"] * _ARN_PARTS if value == "*" else _arn_parts(value)
        if len(parts) != _ARN_PARTS:
            raise _invalid_value(operator, value)
        return Arn(tuple(compile_pattern(part, variables=variables) for part in parts))
    is_date = operator.startswith("Date")
    limit = _parse_time(value) if is_date else _parse_number(value)
    if limit is None:
        raise _invalid_value(operator, value)
    outcomes = _COMPARISONS[operator.removeprefix("Date").removeprefix("Numeric")]
    return Order(limit, outcomes, is_date)


def compile_condition(
    operator: str, key: str, values: tuple[str, ...], *, variables: bool
) -> Condition:
    prefix, colon, name = operator.lower().rpartition(":")
    qualifier = _QUALIFIERS.get(prefix, "")
    if_exists, name = name.endswith("ifexists"), name.removesuffix("ifexists")
    is_known = name in OPERATORS and (qualifier or not colon)
    if not is_known or (name == "null" and (qualifier or if_exists)):
        raise S3Error("MalformedPolicy", f"Invalid Condition type : {operator[:100]!a}")
    if not key or not values:
        raise S3Error("MalformedPolicy", "A condition needs a key and at least one value.")
    positive, negated = OPERATORS[name]
    checks = tuple(_compile_value(positive, value, variables=variables) for value in values)
    numbers = frozenset(account_numbers.NUMBER.findall(" ".join(values)))
    return Condition(positive, key.lower(), qualifier, if_exists, negated, checks, numbers)
