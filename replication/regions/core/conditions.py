"""Converts between filters and the flat lists of conditions that the rule form shows.

`filter_of` and `conditions_of` are inverses. More deeply nested filters are edited as JSON.
"""

from collections.abc import Iterable, Iterator
from dataclasses import dataclass, replace
from enum import StrEnum

from replication.core.filters import PARTS_MAX, ReplicationFilter
from rs3gw.common import typed_values
from rs3gw.common.units import exact_size

_ALL = ReplicationFilter()


class Subject(StrEnum):
    KEY = "key"
    TAG = "tag"
    METADATA = "metadata"
    TYPE = "type"
    SIZE_MIN = "size_min"
    SIZE_MAX = "size_max"


SUBJECT_LABELS = {
    Subject.KEY: "Key starts with",
    Subject.TAG: "Tag",
    Subject.METADATA: "Metadata",
    Subject.TYPE: "Type",
    Subject.SIZE_MIN: "Size at least",
    Subject.SIZE_MAX: "Size at most",
}


class BadCondition(ValueError):
    """A condition cannot be read; the message says what to write."""


@dataclass(frozen=True, slots=True)
class Condition:
    """One condition in the rule form.

    Attributes:
        subject: What is looked at.
        text: What it must be: a prefix, `name=value`, media types with commas between, or a size.
        is_negated: Whether it must not be so.
    """

    subject: Subject
    text: str
    is_negated: bool = False


@dataclass(frozen=True, slots=True)
class Conditions:
    """A list, of which all conditions must hold, or any."""

    items: tuple[Condition, ...] = ()
    is_any: bool = False


def filter_of(wanted: Conditions) -> ReplicationFilter:
    """Return the filter that a list means; an empty one matches everything.

    Raises:
        BadCondition: One of them cannot be read, or there are too many.
    """
    if len(wanted.items) > PARTS_MAX:
        raise BadCondition(f"A list has at most {PARTS_MAX} conditions.")
    read = [(_read(item), item.is_negated) for item in wanted.items]
    if wanted.is_any and len(read) > 1:
        return ReplicationFilter.or_(
            [ReplicationFilter.not_(one) if is_negated else one for one, is_negated in read]
        )
    whole, apart = _joined(one for one, is_negated in read if not is_negated)
    excluded = tuple(one for one, is_negated in read if is_negated)
    return replace(whole, parts=apart, none_of=excluded)


def _read(item: Condition) -> ReplicationFilter:
    text = item.text
    if item.subject == Subject.KEY:
        return ReplicationFilter.prefix(text)
    if item.subject == Subject.TAG:
        return ReplicationFilter.tags([_pair(text, "tag", "tier=premium")])
    if item.subject == Subject.METADATA:
        return ReplicationFilter.metadata([_pair(text, "metadata", "origin=camera")])
    if item.subject == Subject.TYPE:
        patterns = [pattern.strip() for pattern in text.split(",") if pattern.strip()]
        if not 0 < len(patterns) <= PARTS_MAX:
            raise BadCondition(
                "Write a type as image/png or image/*. Separate several types with commas."
            )
        return ReplicationFilter.content_type(*patterns)
    try:
        size_bytes = typed_values.size(text)
    except typed_values.Unreadable as error:
        raise BadCondition(f"{text!r} is not a size. {error}") from None
    if item.subject == Subject.SIZE_MIN:
        return ReplicationFilter.size(min_bytes=size_bytes)
    return ReplicationFilter.size(max_bytes=size_bytes)


def _pair(text: str, what: str, example: str) -> tuple[str, str]:
    name, sign, value = text.partition("=")
    if not sign or not name.strip():
        raise BadCondition(f"Write a {what} as name=value, such as {example}.")
    return name.strip(), value.strip()


def _joined(
    filters: Iterable[ReplicationFilter],
) -> tuple[ReplicationFilter, tuple[ReplicationFilter, ...]]:
    """Merge as many filters as possible into one; return it and the rest."""
    whole, apart = _ALL, []
    for one in filters:
        both = _both(whole, one)
        if both is None:
            apart.append(one)
        else:
            whole = both
    return whole, tuple(apart)


def _both(whole: ReplicationFilter, one: ReplicationFilter) -> ReplicationFilter | None:
    """Merge two filters; return None if both set the same field."""
    tags = dict(whole.required_tags + one.required_tags)
    metadata = dict(whole.required_metadata + one.required_metadata)
    clashes = (
        bool(whole.key_prefix and one.key_prefix),
        len(tags) < len(whole.required_tags) + len(one.required_tags),
        len(metadata) < len(whole.required_metadata) + len(one.required_metadata),
        bool(whole.content_types and one.content_types),
        bool(whole.size_min_bytes and one.size_min_bytes),
        whole.size_max_bytes is not None and one.size_max_bytes is not None,
    )
    if any(clashes):
        return None
    return ReplicationFilter(
        key_prefix=whole.key_prefix or one.key_prefix,
        required_tags=tuple(sorted(tags.items())),
        required_metadata=tuple(sorted(metadata.items())),
        content_types=whole.content_types or one.content_types,
        size_min_bytes=whole.size_min_bytes or one.size_min_bytes,
        size_max_bytes=one.size_max_bytes if whole.size_max_bytes is None else whole.size_max_bytes,
    )


def conditions_of(chosen: ReplicationFilter) -> Conditions | None:
    """Return a filter as a list, None if a list cannot express it."""
    try:
        if chosen.any_of:
            if replace(chosen, any_of=()) != _ALL:
                return None
            return Conditions(tuple(_only(part) for part in chosen.any_of), is_any=True)
        return Conditions(tuple(_all_of(chosen)))
    except _NoList:
        return None


class _NoList(Exception):
    """A filter is nested, or has a value that the form cannot show."""


def _all_of(chosen: ReplicationFilter) -> Iterator[Condition]:
    """Yield the conditions that must all hold.

    Raises:
        _NoList: One of them is more than a condition.
    """
    if chosen.any_of:
        raise _NoList
    yield from _own(replace(chosen, parts=(), none_of=()))
    for part in chosen.parts:
        yield from _all_of(part)
    for part in chosen.none_of:
        one = _only(part)
        yield replace(one, is_negated=not one.is_negated)


def _own(chosen: ReplicationFilter) -> tuple[Condition, ...]:
    """Return a filter that holds no others as conditions.

    Raises:
        _NoList: Lines of text would read back as something else, such as a tag with a `=` in its
            name, or cannot hold it, such as a line break.
    """
    found = tuple(leaves(chosen))
    try:
        comes_back = filter_of(Conditions(found)) == chosen
    except BadCondition:
        comes_back = False
    if not comes_back or not all(item.text.isprintable() for item in found):
        raise _NoList
    return found


def _only(chosen: ReplicationFilter) -> Condition:
    found = tuple(_all_of(chosen))
    if len(found) != 1:
        raise _NoList
    return found[0]


def leaves(chosen: ReplicationFilter) -> Iterator[Condition]:
    """Yield what a filter itself asks for, without the filters inside it."""
    if chosen.key_prefix:
        yield Condition(Subject.KEY, chosen.key_prefix)
    for name, value in chosen.required_tags:
        yield Condition(Subject.TAG, f"{name}={value}")
    for name, value in chosen.required_metadata:
        yield Condition(Subject.METADATA, f"{name}={value}")
    if chosen.content_types:
        yield Condition(Subject.TYPE, ", ".join(chosen.content_types))
    if chosen.size_min_bytes:
        yield Condition(Subject.SIZE_MIN, exact_size(chosen.size_min_bytes))
    if chosen.size_max_bytes is not None:
        yield Condition(Subject.SIZE_MAX, exact_size(chosen.size_max_bytes))


def simplest(chosen: ReplicationFilter) -> ReplicationFilter:
    """Return the plainest filter that means the same, so that two can be compared."""
    listed = conditions_of(chosen)
    return chosen if listed is None else filter_of(listed)
