"""A small language that says which of concurrent values wins.

A rule is a list of preferences, separated by semicolons: `region eu-west-1, us-east-1; largest`.
The first decides, the next one where the first sees no difference, and so on. Each gives a value a
rank that depends on that value alone, so the winner is the same in whatever order values are
compared, and stays the winner when a loser is removed. Nothing is ever executed.
"""

import re
from collections.abc import Callable, Sequence
from dataclasses import dataclass, field
from typing import Any

from rs3gw.common.errors import Rs3gwError

RULE_CHARS_MAX = 1000
PREFERENCES_MAX = 16
CHOICES_MAX = 32
SYNTAX = (
    "newest, oldest, largest, smallest, region NAME, ..., type PATTERN, ..., "
    "greatest metadata NAME or least metadata NAME"
)
_METADATA = re.compile(r"(greatest|least) metadata ([A-Za-z0-9_.-]{1,128})")


class BadRule(Rs3gwError):
    code = "InvalidRequest"


@dataclass(frozen=True, slots=True, kw_only=True)
class Candidate:
    """The facts about a concurrent value that rules and resolvers can use.

    Attributes:
        order: Unique position among all writes; a later write has a greater one.
        modified_ms: When it was written, in milliseconds since 1970.
        is_delete: Whether the write deleted the key.
        region: The region that it was written in.
        node: The node that received the write from the client.
    """

    order: tuple[int, int, int]
    modified_ms: int = 0
    is_delete: bool = False
    size_bytes: int = 0
    etag: str = ""
    content_type: str = ""
    region: str = ""
    node: str = ""
    metadata: dict[str, str] = field(default_factory=dict)
    tags: dict[str, str] = field(default_factory=dict)


# The greater rank is preferred.
Rank = Callable[[Candidate], Any]
_PLAIN: dict[str, Rank] = {
    "newest": lambda value: value.order,
    "oldest": lambda value: tuple(-number for number in value.order),
    "largest": lambda value: value.size_bytes,
    "smallest": lambda value: -value.size_bytes,
}


def parse_rule(text: str) -> Sequence[Rank]:
    """Return the preferences that a rule consists of, the most important first.

    Raises:
        BadRule: A part of it is no preference; the message says which ones there are.
    """
    parts = [" ".join(part.split()) for part in text.split(";") if part.strip()]
    if not parts:
        raise BadRule(f"A rule has at least one preference: {SYNTAX}.")
    if len(text) > RULE_CHARS_MAX or len(parts) > PREFERENCES_MAX:
        raise BadRule(
            f"A rule has at most {RULE_CHARS_MAX} characters and {PREFERENCES_MAX} preferences."
        )
    return [_parse_preference(part) for part in parts]


def preferred_index(ranks: Sequence[Rank], candidates: Sequence[Candidate]) -> int:
    """Return the index of the preferred value; an object always wins against a delete.

    Where all preferences see no difference, the last write wins.
    """

    def sort_key(index: int) -> tuple[Any, ...]:
        value = candidates[index]
        return (not value.is_delete, *(rank(value) for rank in ranks), value.order)

    return max(range(len(candidates)), key=sort_key)


def _parse_preference(part: str) -> Rank:
    word, _, rest = part.partition(" ")
    if part in _PLAIN:
        return _PLAIN[part]
    choices = [choice.strip() for choice in rest.split(",") if choice.strip()]
    if word in {"region", "type"} and 0 < len(choices) <= CHOICES_MAX:
        return _rank_by_choices(
            choices, _matches_region if word == "region" else _matches_content_type
        )
    match = _METADATA.fullmatch(part)
    if match is None:
        raise BadRule(f"{part[:80]!r} is not a preference. Use {SYNTAX}.")
    return _rank_by_metadata(match[2].lower(), is_greatest=match[1] == "greatest")


def _matches_region(value: Candidate, name: str) -> bool:
    return value.region == name


def _matches_content_type(value: Candidate, pattern: str) -> bool:
    if pattern.endswith("/*"):
        return value.content_type.startswith(pattern[:-1])
    return value.content_type.partition(";")[0].strip() == pattern


def _rank_by_choices(choices: Sequence[str], fits: Callable[[Candidate, str], bool]) -> Rank:
    def rank(value: Candidate) -> int:
        places = (index for index, choice in enumerate(choices) if fits(value, choice))
        return -next(places, len(choices))

    return rank


def _rank_by_metadata(name: str, *, is_greatest: bool) -> Rank:
    """Rank by a field: numbers before texts, and a value without the field last."""

    def rank(value: Candidate) -> tuple[int, float, tuple[int, ...]]:
        text = value.metadata.get(name)
        if text is None:
            return (0, 0.0, ())
        sign = 1 if is_greatest else -1
        if re.fullmatch(r"[+-]?\d{1,15}(\.\d{1,15})?", text, re.ASCII):
            return (2, sign * float(text), ())
        # The final 0 makes "a" less than "ab", for `least` as well as for `greatest`.
        return (1, 0.0, (*(sign * (ord(letter) + 1) for letter in text), 0))

    return rank
