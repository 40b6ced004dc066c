"""Chooses the winner among concurrent values, by the strategy of their bucket.

The winner depends only on the set of values, not on their order or on the node. Comparing them in
pairs would not do: that relation can have cycles.
"""

import json
from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import dataclass
from enum import StrEnum
from functools import lru_cache

from rs3gw.common.errors import Rs3gwError
from rs3gw.storage.core.conflict_preferences import Candidate, parse_rule, preferred_index
from rs3gw.storage.core.siblings import Sibling, last_write


class ConflictResolution(StrEnum):
    """How concurrent writes are resolved; the values are labels of metrics."""

    LAST_WRITE_WINS = "last_write_wins"
    FIRST_WRITE_WINS = "first_write_wins"
    VECTOR_CLOCK_MERGE = "vector_clock_merge"
    CUSTOM = "custom"


class BadStrategy(Rs3gwError):
    code = "InvalidRequest"


@dataclass(frozen=True, slots=True, kw_only=True)
class Strategy:
    """How a bucket resolves conflicts.

    Attributes:
        kind: One of the four strategies.
        resolver: For `custom`: a rule of `conflict_preferences`, or the dotted path of
            a function that every node has registered.
        version: Which version of that function; "" for a rule.
    """

    kind: ConflictResolution = ConflictResolution.LAST_WRITE_WINS
    resolver: str = ""
    version: str = ""

    def to_text(self) -> str:
        """Return the setting as it is stored; "" for the default, last write wins."""
        if self == LAST_WRITE_WINS:
            return ""
        values = {"strategy": str(self.kind), "resolver": self.resolver, "version": self.version}
        return json.dumps({k: v for k, v in values.items() if v}, separators=(",", ":"))

    def is_function(self) -> bool:
        """Return whether a registered function decides, and not a rule."""
        return "." in self.resolver and not set(" ;") & set(self.resolver)


LAST_WRITE_WINS = Strategy()


def make_strategy(kind: str, resolver: str = "", version: str = "") -> Strategy:
    """Return a strategy from what a form or a request gives.

    Raises:
        BadStrategy: There is no such strategy, or its resolver is missing or not allowed.
        BadRule: The rule cannot be read.
    """
    resolver = resolver.strip()
    try:
        wanted = ConflictResolution(kind)
    except ValueError:
        names = ", ".join(ConflictResolution)
        raise BadStrategy(f"There is no strategy {kind[:80]!r}. There are: {names}.") from None
    if wanted != ConflictResolution.CUSTOM and resolver:
        raise BadStrategy("Only the custom strategy has a resolver.")
    if wanted == ConflictResolution.CUSTOM and not resolver:
        raise BadStrategy(
            "The custom strategy needs a resolver: a rule such as 'largest; newest', or the "
            "dotted path of a registered function."
        )
    strategy = Strategy(kind=wanted, resolver=resolver, version=version)
    if resolver and not strategy.is_function():
        parse_rule(resolver)
    return strategy


@lru_cache(maxsize=1024)
def parse_strategy(text: str) -> Strategy:
    """Return the strategy that `to_text` wrote.

    Raises:
        BadStrategy, BadRule: The text is invalid, or a later release wrote it.
    """
    if not text:
        return LAST_WRITE_WINS
    try:
        value = json.loads(text)
        fields = (str(value.get(name, "")) for name in ("strategy", "resolver", "version"))
    except ValueError, AttributeError:
        raise BadStrategy("A strategy must be a JSON object.") from None
    return make_strategy(*fields)


# Returns the index of the winner, or None to leave the decision to a person.
Resolver = Callable[[Sequence[Candidate]], int | None]
# Returns one `Candidate` for each value, in the same order.
ToCandidates = Callable[[Sequence[Sibling]], Sequence[Candidate]]
# Returns the function that is registered here under a path and version; raises when there is none.
FindResolver = Callable[[str, str], Resolver]


@dataclass(frozen=True, slots=True, kw_only=True)
class Decision:
    """The result of a strategy.

    Attributes:
        winner: The value that readers see.
        is_open: Whether a person should review the conflict.
        error: Why the strategy failed, so that the last write won; "" otherwise.
    """

    winner: Sibling
    is_open: bool = False
    error: str = ""


def first_write(siblings: Iterable[Sibling]) -> Sibling:
    """Return the earliest value that is no delete, so that a slow clock erases nothing."""
    return min(siblings, key=lambda s: (s.is_delete(), s.stamp.order_key()))


def decide(
    text: str, siblings: Sequence[Sibling], describe: ToCandidates, find: FindResolver
) -> Decision:
    """Return which of concurrent values readers see; their order does not matter.

    Args:
        text: The bucket's strategy, as it is stored.
        siblings: At least one value.
        describe: Called only where a custom resolver decides.
        find: Looks up a registered function.
    """
    try:
        strategy = parse_strategy(text)
    except Rs3gwError as error:
        return Decision(winner=last_write(siblings), is_open=True, error=error.message)
    if strategy.kind == ConflictResolution.FIRST_WRITE_WINS:
        return Decision(winner=first_write(siblings))
    if strategy.kind == ConflictResolution.CUSTOM:
        return _decide_by_resolver(strategy, siblings, describe, find)
    is_open = strategy.kind == ConflictResolution.VECTOR_CLOCK_MERGE
    return Decision(winner=last_write(siblings), is_open=is_open)


def _decide_by_resolver(
    strategy: Strategy, siblings: Sequence[Sibling], describe: ToCandidates, find: FindResolver
) -> Decision:
    ordered = sorted(siblings, key=lambda s: s.stamp.order_key())
    if not strategy.is_function():
        return Decision(
            winner=ordered[preferred_index(parse_rule(strategy.resolver), describe(ordered))]
        )
    try:
        index = find(strategy.resolver, strategy.version)(describe(ordered))
        if index is None:
            return Decision(winner=ordered[-1], is_open=True)
        return Decision(winner=ordered[range(len(ordered))[index]])
    except Exception as error:  # noqa: BLE001  (an operator's own code)
        text = f"{strategy.resolver}: {type(error).__name__}: {error}"[:500]
        return Decision(winner=ordered[-1], is_open=True, error=text)


@dataclass(frozen=True, slots=True, kw_only=True)
class Labels:
    """Metadata and tags of one value.

    Attributes:
        order: Position of the write among all writes.
        tags_order: Position of the last change of its tags; None if they never changed.
    """

    order: tuple[int, int, int]
    metadata: Mapping[str, str]
    tags: Mapping[str, str]
    tags_order: tuple[int, int, int] | None = None


def merge_labels(values: Iterable[Labels]) -> tuple[dict[str, str], dict[str, str]]:
    """Return the merged metadata and tags of concurrent values.

    For each name the latest write wins. Tags that were set afterwards replace all older tags.
    """
    ordered = sorted(values, key=lambda value: value.order)
    metadata: dict[str, str] = {}
    for value in ordered:
        metadata.update(value.metadata)
    tags: dict[str, str] = {}
    for value in sorted(ordered, key=lambda value: value.tags_order or value.order):
        tags = dict(value.tags) if value.tags_order is not None else {**tags, **value.tags}
    return metadata, tags
