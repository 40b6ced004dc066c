"""Converts between filters and the flat lists of conditions that the rule form shows.

`filter_from_conditions` and `conditions_from_filter` are inverses. More deeply nested filters
are edited as JSON.
"""

from collections.abc import Iterator
from dataclasses import dataclass, replace
from enum import StrEnum

from replication.core.filters import PARTS_MAX, ReplicationFilter
from rs3gw.common import typed_values
from rs3gw.common.units import format_size_with_unit

_ALL = ReplicationFilter()


class Subject(StrEnum):
    KEY = "key"
    TAG = "tag"
    METADATA = "metadata"
    TYPE = "type"
    SIZE_MIN = "size_min"
    SIZE_MAX = "size_max"


SUBJECT_LABELS = {
    Subject.KEY: "Key",
    Subject.TAG: "Tag",
    Subject.METADATA: "Metadata",
    Subject.TYPE: "Type",
    Subject.SIZE_MIN: "Size",
    Subject.SIZE_MAX: "Size",
}
# How a line joins its property and its value: as it is, and negated.
SUBJECT_VERBS = {
    **dict.fromkeys(Subject, ("is", "is not")),
    Subject.KEY: ("starts with", "does not start with"),
    Subject.SIZE_MIN: ("is at least", "is less than"),
    Subject.SIZE_MAX: ("is at most", "is more than"),
}


class BadCondition(ValueError):
    """A condition cannot be read; the message says what to write."""


@dataclass(frozen=True, slots=True)
class Condition:
    """One line of the rule form, as it was typed; `subject` should be a `Subject`.

    `text` is a prefix, `name=value`, media types separated by commas, or a size.
    """

    subject: str
    text: str
    is_negated: bool = False

    @property
    def unlisted_subject(self) -> Subject:
        """Return the one of the two subjects named "Size" that this line does not offer."""
        return Subject.SIZE_MIN if self.subject == Subject.SIZE_MAX else Subject.SIZE_MAX


@dataclass(frozen=True, slots=True)
class Conditions:
    """Conditions of which all must hold, or any."""

    items: tuple[Condition, ...] = ()
    is_any: bool = False


def filter_from_conditions(conditions: Conditions) -> ReplicationFilter:
    """Return the filter for a list; an empty one matches everything. Raises `BadCondition`."""
    if len(conditions.items) > PARTS_MAX:
        raise BadCondition(f"A list has at most {PARTS_MAX} conditions.")
    parsed = [(_parse(item), item.is_negated) for item in conditions.items]
    if conditions.is_any and len(parsed) > 1:
        return ReplicationFilter.or_(
            [ReplicationFilter.not_(one) if is_negated else one for one, is_negated in parsed]
        )
    merged, rest, excluded = _ALL, [], []
    for one, is_negated in parsed:
        if is_negated:
            excluded.append(one)
        elif (both := _merge(merged, one)) is not None:
            merged = both
        else:
            rest.append(one)
    return replace(merged, parts=tuple(rest), none_of=tuple(excluded))


def _parse(item: Condition) -> ReplicationFilter:
    text = item.text
    if item.subject not in SUBJECT_LABELS:
        raise BadCondition(f"There is no condition on {item.subject[:40]!r}.")
    if item.subject == Subject.KEY:
        return ReplicationFilter.prefix(text)
    if item.subject == Subject.TAG:
        return ReplicationFilter.tags([_parse_pair(text, "tag", "tier=premium")])
    if item.subject == Subject.METADATA:
        return ReplicationFilter.metadata([_parse_pair(text, "metadata", "origin=camera")])
    if item.subject == Subject.TYPE:
        patterns = [pattern.strip() for pattern in text.split(",") if pattern.strip()]
        if not 0 < len(patterns) <= PARTS_MAX:
            raise BadCondition(
                "Write a type as image/png or image/*. Separate several types with commas."
            )
        return ReplicationFilter.content_type(*patterns)
    try:
        size_bytes = typed_values.size_with_unit(text)
    except typed_values.Unreadable as error:
        raise BadCondition(f"{text!r} is not a size. {error}") from None
    if item.subject == Subject.SIZE_MIN:
        return ReplicationFilter.size(min_bytes=size_bytes)
    return ReplicationFilter.size(max_bytes=size_bytes)


def _parse_pair(text: str, what: str, example: str) -> tuple[str, str]:
    name, sign, value = text.partition("=")
    if not sign or not name.strip():
        raise BadCondition(f"Write a {what} as name=value, such as {example}.")
    return name.strip(), value.strip()


def _merge(whole: ReplicationFilter, one: ReplicationFilter) -> ReplicationFilter | None:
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


def conditions_from_filter(objects: ReplicationFilter) -> Conditions | None:
    """Return a filter as a list, None if a list cannot express it."""
    try:
        if objects.any_of:
            if replace(objects, any_of=()) != _ALL:
                return None
            return Conditions(
                tuple(_single_condition(part) for part in objects.any_of), is_any=True
            )
        return Conditions(tuple(_required_conditions(objects)))
    except _NotFlatFilter:
        return None


class _NotFlatFilter(Exception):
    """A filter is nested, or has a value that the form cannot show."""


def _required_conditions(objects: ReplicationFilter) -> Iterator[Condition]:
    """Yield the conditions that must all hold, or raise `_NotFlatFilter`."""
    if objects.any_of:
        raise _NotFlatFilter
    yield from _direct_conditions(replace(objects, parts=(), none_of=()))
    for part in objects.parts:
        yield from _required_conditions(part)
    for part in objects.none_of:
        one = _single_condition(part)
        yield replace(one, is_negated=not one.is_negated)


def _direct_conditions(objects: ReplicationFilter) -> tuple[Condition, ...]:
    """Return a filter that holds no others as conditions.

    Raises:
        _NoList: Lines of text would read back as something else, such as a tag with a `=` in its
            name, or cannot hold it, such as a line break.
    """
    items = tuple(leaf_conditions(objects))
    try:
        is_lossless = filter_from_conditions(Conditions(items)) == objects
    except BadCondition:
        is_lossless = False
    if not is_lossless or not all(item.text.isprintable() for item in items):
        raise _NotFlatFilter
    return items


def _single_condition(objects: ReplicationFilter) -> Condition:
    items = tuple(_required_conditions(objects))
    if len(items) != 1:
        raise _NotFlatFilter
    return items[0]


def leaf_conditions(objects: ReplicationFilter) -> Iterator[Condition]:
    """Yield a filter's own conditions, without those of nested filters."""
    if objects.key_prefix:
        yield Condition(Subject.KEY, objects.key_prefix)
    for name, value in objects.required_tags:
        yield Condition(Subject.TAG, f"{name}={value}")
    for name, value in objects.required_metadata:
        yield Condition(Subject.METADATA, f"{name}={value}")
    if objects.content_types:
        yield Condition(Subject.TYPE, ", ".join(objects.content_types))
    if objects.size_min_bytes:
        yield Condition(Subject.SIZE_MIN, format_size_with_unit(objects.size_min_bytes))
    if objects.size_max_bytes is not None:
        yield Condition(Subject.SIZE_MAX, format_size_with_unit(objects.size_max_bytes))


def normalize_filter(objects: ReplicationFilter) -> ReplicationFilter:
    """Return the normal form of a filter, so that two can be compared."""
    listed = conditions_from_filter(objects)
    return objects if listed is None else filter_from_conditions(listed)
