"""Applies a bucket's conflict strategy, and loads the functions of `RS3GW_CONFLICT_RESOLVERS`.

The node tests each function before it uses it. It limits each call by lines of Python, not by
seconds, so that slow and fast nodes get the same result.
"""

import logging
import random
import sys
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, replace
from functools import lru_cache
from types import FrameType
from typing import Any

from django.conf import settings
from django.utils.module_loading import import_string

from rs3gw.common import database, hlc
from rs3gw.common.errors import Rs3gwError
from rs3gw.storage import key_heads, rows
from rs3gw.storage.core import write_causes
from rs3gw.storage.core.conflict_preferences import Candidate
from rs3gw.storage.core.conflict_winner import Decision, Resolver, Strategy, decide
from rs3gw.storage.core.objects import Entry
from rs3gw.storage.core.resolver_check import find_resolver_defect
from rs3gw.storage.core.siblings import PickWinner, Sibling, winner

logger = logging.getLogger(__name__)
STEPS_MAX = 50_000
_RESOLUTION = "SELECT resolution FROM storage_bucket WHERE id = %s"


class UnknownResolver(Rs3gwError):
    """This node has no usable resolver with that path and version."""

    code = "InvalidRequest"


class TooManySteps(BaseException):
    """A resolver ran too long; its own `except Exception` does not catch this."""


@dataclass(frozen=True, slots=True)
class RegisteredResolver:
    """A function that `RS3GW_CONFLICT_RESOLVERS` names.

    Attributes:
        version: Its attribute `version`; "1" without one.
        problem: Why the node refuses it; "" if it is usable.
    """

    resolve: Resolver
    version: str
    problem: str


def registered_resolvers() -> Mapping[str, RegisteredResolver]:
    """Return the functions that the setting names, by path, the refused ones too."""
    return _load(tuple(settings.RS3GW_CONFLICT_RESOLVERS))


@lru_cache(maxsize=4)
def _load(paths: tuple[str, ...]) -> Mapping[str, RegisteredResolver]:
    return {path: _register(path) for path in paths}


def _register(path: str) -> RegisteredResolver:
    try:
        function = import_string(path)
    except ImportError as error:
        logger.error("the resolver %s cannot be imported: %s", path, error)  # noqa: TRY400
        return RegisteredResolver(lambda _: None, "", f"it cannot be imported: {error}")
    resolve = _with_step_limit(function)
    problem = find_resolver_defect(resolve, random.Random(0))
    if problem:
        logger.error("the resolver %s is refused: %s", path, problem)
    return RegisteredResolver(resolve, str(getattr(function, "version", "1")), problem)


def find_resolver(path: str, version: str) -> Resolver:
    """Return a usable resolver.

    Raises:
        UnknownResolver: This node has none of that path and version; the message says why.
    """
    known = registered_resolvers().get(path)
    if known is None:
        raise UnknownResolver(
            f"This node has no resolver {path}. Add it to RS3GW_CONFLICT_RESOLVERS on every node."
        )
    if known.problem:
        raise UnknownResolver(f"The resolver {path} is refused: {known.problem}.")
    if version != known.version:
        raise UnknownResolver(
            f"This node has version {known.version} of {path}, the bucket asks for {version}."
        )
    return known.resolve


def validate_strategy(strategy: Strategy) -> Strategy:
    """Return a strategy with the version of its function on this node, if it has one.

    Raises:
        UnknownResolver: This node cannot use the function.
    """
    if not strategy.is_function():
        return strategy
    known = registered_resolvers().get(strategy.resolver)
    version = strategy.version or (known.version if known else "")
    find_resolver(strategy.resolver, version)
    return replace(strategy, version=version)


def _with_step_limit(function: Resolver) -> Resolver:
    """Return a function that fails when the given one takes more than `STEPS_MAX` steps."""

    def limited(candidates: Sequence[Candidate]) -> int | None:
        steps = 0

        def count(frame: FrameType, event: str, argument: Any) -> Any:
            nonlocal steps
            steps += 1
            if steps > STEPS_MAX:
                raise TooManySteps
            return count

        before = sys.gettrace()
        sys.settrace(count)
        try:
            return function(candidates)
        except TooManySteps:
            raise TimeoutError(f"it took more than {STEPS_MAX} steps") from None
        finally:
            sys.settrace(before)

    return limited


def strategy_text(bucket_id: int) -> str:
    """Return the strategy of a bucket as it is stored; "" for the last write."""
    row = database.fetch_one(_RESOLUTION, (bucket_id,))
    return "" if row is None else str(row[0])


def winner_picker(bucket_id: int) -> PickWinner:
    """Return the function that chooses among concurrent values; it reads only when called."""
    return lambda siblings: apply_strategy(strategy_text(bucket_id), siblings).winner


def apply_strategy(text: str, siblings: Sequence[Sibling]) -> Decision:
    """Apply a strategy to values that are in the index, or about to be stored.

    An expiry competes only with other expiries: no strategy lets it beat what it had not seen.
    """
    rivals = [s for s in siblings if not _is_expiry(s)] or siblings
    if len(rivals) == 1 and len(siblings) > 1:
        return Decision(winner=rivals[0])
    return decide(text, rivals, _candidates, find_resolver)


def _is_expiry(sibling: Sibling) -> bool:
    if isinstance(sibling.payload, Entry):
        return write_causes.is_expiry(sibling.payload)
    return sibling.is_delete() and any(
        map(write_causes.is_expiry, rows.read_entries([sibling.row_id]))
    )


def _candidates(siblings: Sequence[Sibling]) -> list[Candidate]:
    stored = [s.row_id for s in siblings if s.row_id]
    entries = {entry.row_id: entry.as_written() for entry in rows.read_entries(stored)}
    return [
        to_candidate(s.payload if isinstance(s.payload, Entry) else entries[s.row_id])
        for s in siblings
    ]


def to_candidate(entry: Entry) -> Candidate:
    """Return the facts about an entry that a resolver gets.

    A copy that a rule has transformed reports its original size and entity tag, so that both
    regions choose the same winner.
    """
    source = entry.headers.source
    return Candidate(
        order=(entry.hlc, entry.actor, entry.seq),
        modified_ms=hlc.physical_ms(entry.hlc),
        is_delete=entry.is_delete(),
        size_bytes=int(source.get("size", entry.size_bytes)),
        etag=source.get("etag", entry.etag),
        content_type=entry.headers.content_type,
        region=entry.origin_region,
        node=entry.origin_node,
        metadata=dict(entry.headers.metadata),
        tags=dict(entry.headers.tags),
    )


def winning_row(bucket_id: int, key: str, version_id: str) -> int | None:
    """Return the id of the winning row of a version; None if there is no such version."""
    siblings = key_heads.read_version(bucket_id, key, version_id)
    best = winner(siblings, winner_picker(bucket_id))
    return None if best is None else best.row_id
