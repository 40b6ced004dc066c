"""Decides from filters alone whether any object can match some of them and miss others.

Filters tell only a few kinds of objects apart, so it is enough to try one object of each kind.
"""

import math
import re
from collections import defaultdict
from collections.abc import Iterable, Iterator, Sequence
from itertools import product
from typing import Any

from replication.core.filters import ObjectProperties, ReplicationFilter

EXAMPLES_MAX = 512
# Such a pattern, read as a media type, stands for the types that no narrower pattern matches.
_SIMPLE_PATTERN = re.compile(r"[^*?\[;\s]*\*?")
Pairs = tuple[tuple[str, str], ...]


def may_match(*wanted: ReplicationFilter, unless: Sequence[ReplicationFilter] = ()) -> bool:
    """Return False if no object can match all of `wanted` and none of `unless`.

    Filters that are too intricate to try out get True.
    """
    if any(one in (*wanted, ReplicationFilter()) for one in unless):
        return False
    combined = ReplicationFilter(parts=wanted, none_of=tuple(unless))
    examples = _examples(list(_with_inner_filters(combined)), wanted)
    return examples is None or any(map(combined.accepts, examples))


def _with_inner_filters(outer: ReplicationFilter) -> Iterator[ReplicationFilter]:
    yield outer
    for inner in (*outer.parts, *outer.any_of, *outer.none_of):
        yield from _with_inner_filters(inner)


def _examples(
    filters: Sequence[ReplicationFilter], wanted: Sequence[ReplicationFilter]
) -> Iterator[ObjectProperties] | None:
    """Return an object of each kind that the filters tell apart; None if they cannot be listed."""
    above = {one.size_max_bytes + 1 for one in filters if one.size_max_bytes is not None}
    types = {"", *(pattern for one in filters for pattern in one.content_types)}
    plain: list[set[Any]] = [
        {one.key_prefix for one in filters},
        {one.size_min_bytes for one in filters} | above,
        types,
        {one.skips_sse_kms for one in filters},
    ]
    tags = _choices_by_name((f.required_tags for f in filters), (f.required_tags for f in wanted))
    metadata = _choices_by_name(
        (f.required_metadata for f in filters), (f.required_metadata for f in wanted)
    )
    count = math.prod(len(choices) for choices in (*plain, *tags, *metadata))
    if count > EXAMPLES_MAX or not all(map(_SIMPLE_PATTERN.fullmatch, types)):
        return None
    return (
        ObjectProperties(
            key=key,
            size_bytes=size_bytes,
            content_type=content_type,
            has_named_key=has_named_key,
            tags=dict(pair for pair in its_tags if pair),
            metadata=dict(pair for pair in its_metadata if pair),
        )
        for key, size_bytes, content_type, has_named_key in product(*plain)
        for its_tags in product(*tags)
        for its_metadata in product(*metadata)
    )


def _choices_by_name(
    named: Iterable[Pairs], required: Iterable[Pairs]
) -> list[set[tuple[str, str] | None]]:
    """Return for each name the pairs that filters ask for, and None for an object without it."""
    choices: dict[str, set[tuple[str, str] | None]] = defaultdict(lambda: {None})
    for pairs in named:
        for name, value in pairs:
            choices[name].add((name, value))
    # An object without a required pair cannot match, so none is tried.
    for pairs in required:
        for name, value in pairs:
            choices[name] = {(name, value)}
    return list(choices.values())
