"""Read and write lifecycle rules: the XML of clients, and the JSON that is stored."""

import re
from collections.abc import Callable, Container, Iterable, Mapping
from dataclasses import replace
from datetime import UTC, datetime
from itertools import pairwise
from typing import Any
from xml.etree.ElementTree import Element

from rs3gw.s3.core import rule_elements, xml
from rs3gw.s3.core.errors import S3Error
from rs3gw.s3.lifecycle.core.expiry_decisions import (
    Expiration,
    LifecycleFilter,
    LifecycleRule,
    NoncurrentExpiration,
    Transition,
)

NEWER_VERSIONS_MAX = 100
DAYS_MAX = 2**31 - 1
WARM_TO_COLD = (
    "STANDARD_IA", "INTELLIGENT_TIERING", "ONEZONE_IA", "GLACIER_IR", "GLACIER", "DEEP_ARCHIVE",
)  # fmt: skip
_DATE = re.compile(r"\d{4}-\d{2}-\d{2}(T[0-9:.]{8,15}(Z|[+-]\d{2}:\d{2})?)?")
_NEVER = datetime.min.replace(tzinfo=UTC)
_NUMBER = re.compile(r"-?[0-9]{1,18}")
_REPEATED = frozenset({"Transition", "NoncurrentVersionTransition", "Tag"})
SIZES = ("ObjectSizeGreaterThan", "ObjectSizeLessThan")


def parse_lifecycle(
    body: bytes, *, new_id: Callable[[], str], classes: Container[str] = ()
) -> tuple[LifecycleRule, ...]:
    """Return the rules of a LifecycleConfiguration; `new_id` names those without an ID.

    Transitions may name S3's storage classes and `classes`.
    """
    root = xml.parse(body)
    elements = rule_elements.rule_children(root)
    if root.tag != "LifecycleConfiguration" or len(elements) != len(root):
        raise xml.malformed()
    rules = tuple(_parse_rule(element, new_id) for element in elements)
    if any(name not in WARM_TO_COLD and name not in classes for name in referenced_classes(rules)):
        raise S3Error(
            "MalformedXML",
            f"StorageClass must be one of {', '.join(WARM_TO_COLD)}, or a class of this region.",
        )
    rule_elements.check_unique(rule.rule_id for rule in rules)
    if len({rule.filter is None for rule in rules}) > 1:
        raise S3Error(
            "InvalidRequest",
            "Base level prefix cannot be used in Lifecycle V2, prefixes are only supported in the "
            "Filter.",
        )
    return rules


def referenced_classes(rules: Iterable[LifecycleRule]) -> set[str]:
    return {s.storage_class for r in rules for s in (*r.transitions, *r.noncurrent_transitions)}


def is_warmer(name: str, *, than: str) -> bool:
    """Return whether S3 forbids this transition; other classes than its own have no order."""
    return than in WARM_TO_COLD and name in WARM_TO_COLD[: WARM_TO_COLD.index(than)]


def _parse_rule(element: Element, new_id: Callable[[], str]) -> LifecycleRule:
    children = _children(
        element,
        "ID Status Prefix Filter Expiration NoncurrentVersionExpiration "
        "AbortIncompleteMultipartUpload Transition NoncurrentVersionTransition",
    )
    rule_id = rule_elements.parse_rule_id(children.get("ID"), new_id)
    is_enabled = rule_elements.is_enabled(children.get("Status"))
    if ("Prefix" in children) == ("Filter" in children):
        raise xml.malformed()
    noncurrent, abort = "NoncurrentVersionExpiration", "AbortIncompleteMultipartUpload"
    rule = LifecycleRule(
        rule_id=rule_id,
        is_enabled=is_enabled,
        prefix=rule_elements.parse_prefix(children.get("Prefix")),
        filter=_parse_filter(children["Filter"]) if "Filter" in children else None,
        expiration=_parse_expiration(children["Expiration"]) if "Expiration" in children else None,
        noncurrent_expiration=_parse_noncurrent_expiration(children[noncurrent])
        if noncurrent in children
        else None,
        abort_days=_parse_abort_days(children[abort]) if abort in children else None,
        transitions=tuple(_parse_transition(child) for child in element.findall("Transition")),
        noncurrent_transitions=tuple(
            _parse_noncurrent_transition(child)
            for child in element.findall("NoncurrentVersionTransition")
        ),
    )
    _validate_rule(rule)
    return rule


def _children(element: Element, names: str) -> dict[str, Element]:
    return xml.children(element, names, repeated=_REPEATED)


def _parse_number(element: Element | None) -> int | None:
    if element is None:
        return None
    text = (element.text or "").strip()
    if not _NUMBER.fullmatch(text):
        raise xml.malformed()
    return int(text)


def _parse_days(element: Element | None, name: str, *, minimum: int = 1) -> int | None:
    days = _parse_number(element)
    if days is not None and days < minimum:
        kind = "positive" if minimum else "nonnegative"
        raise S3Error("InvalidArgument", f"{name} action must be a {kind} integer")
    if days is not None and days > DAYS_MAX:
        raise xml.malformed()
    return days


def _parse_date(element: Element | None) -> datetime | None:
    if element is None:
        return None
    text = (element.text or "").strip()
    try:
        date = datetime.fromisoformat(text) if _DATE.fullmatch(text) else None
    except ValueError:
        date = None
    if date is None:
        raise xml.malformed()
    if date.tzinfo is None:
        date = date.replace(tzinfo=UTC)
    try:
        utc = date.astimezone(UTC)
    except OverflowError:
        raise xml.malformed() from None
    if (utc.hour, utc.minute, utc.second, utc.microsecond) != (0, 0, 0, 0):
        raise S3Error("InvalidArgument", "'Date' must be at midnight GMT")
    return utc


def _parse_filter(element: Element) -> LifecycleFilter:
    children = _children(element, "Prefix Tag ObjectSizeGreaterThan ObjectSizeLessThan And")
    if "And" in children:
        if len(element) > 1:
            raise xml.malformed()
        return replace(_parse_predicates(children["And"]), is_and=True)
    rule_filter = _parse_predicates(element)
    # Only one predicate is allowed outside an And; an empty prefix does not count.
    if len(element) - (rule_filter.prefix == "") > 1:
        raise xml.malformed()
    return rule_filter


def _parse_predicates(element: Element) -> LifecycleFilter:
    children = _children(element, "Prefix Tag ObjectSizeGreaterThan ObjectSizeLessThan")
    larger, smaller = (_parse_number(children.get(name)) for name in SIZES)
    if (larger or 0) < 0 or (smaller is not None and smaller < 1):
        raise S3Error("InvalidRequest", "An object size in a Filter must not be negative.")
    if larger is not None and smaller is not None and smaller <= larger:
        raise S3Error(
            "InvalidRequest",
            "'ObjectSizeLessThan' has to be a value greater than 'ObjectSizeGreaterThan'.",
        )
    return LifecycleFilter(
        prefix=rule_elements.parse_prefix(children.get("Prefix")),
        tags=_parse_tags(element),
        larger_than_bytes=larger,
        smaller_than_bytes=smaller,
    )


def _parse_tags(element: Element) -> tuple[tuple[str, str], ...]:
    tags = rule_elements.parse_tags(element)
    if len({name for name, _ in tags}) != len(tags):
        raise S3Error("InvalidRequest", "Duplicate Tag Keys are not allowed.")
    xml.check_tags(tags, tags_max=len(tags))
    return tuple(tags)


def _parse_expiration(element: Element) -> Expiration:
    children = _children(element, "Days Date ExpiredObjectDeleteMarker")
    marker = (element.findtext("ExpiredObjectDeleteMarker") or "").strip().lower()
    has_marker = "ExpiredObjectDeleteMarker" in children
    if len(children) != 1 or (has_marker and marker not in ("true", "false")):
        raise xml.malformed()
    return Expiration(
        days=_parse_days(children.get("Days"), "'Days' for Expiration"),
        date=_parse_date(children.get("Date")),
        expired_delete_marker=marker == "true" if has_marker else None,
    )


def _parse_noncurrent_expiration(element: Element) -> NoncurrentExpiration:
    children = _children(element, "NoncurrentDays NewerNoncurrentVersions")
    if "NoncurrentDays" not in children:
        # MinIO accepts a number of versions alone.
        raise S3Error("MalformedXML", "Add NoncurrentDays to NoncurrentVersionExpiration.")
    action = "NoncurrentVersionExpiration"
    return NoncurrentExpiration(
        days=_parse_days(children.get("NoncurrentDays"), f"'NoncurrentDays' for {action}"),
        newer_versions=_parse_newer_versions(children.get("NewerNoncurrentVersions"), action),
    )


def _parse_newer_versions(element: Element | None, action: str) -> int | None:
    count = _parse_days(element, f"'NewerNoncurrentVersions' for {action}")
    if count is not None and count > NEWER_VERSIONS_MAX:
        raise S3Error(
            "InvalidArgument", f"'NewerNoncurrentVersions' may be at most {NEWER_VERSIONS_MAX}"
        )
    return count


def _parse_abort_days(element: Element) -> int:
    children = _children(element, "DaysAfterInitiation")
    name = "'DaysAfterInitiation' for AbortIncompleteMultipartUpload"
    days = _parse_days(children.get("DaysAfterInitiation"), name)
    if days is None:
        raise xml.malformed()
    return days


def _parse_storage_class(element: Element) -> str:
    name = (element.findtext("StorageClass") or "").strip()
    if not name:
        raise xml.malformed()
    return name


def _parse_transition(element: Element) -> Transition:
    children = _children(element, "Days Date StorageClass")
    if len(children) != 2:
        raise xml.malformed()
    return Transition(
        storage_class=_parse_storage_class(element),
        days=_parse_days(children.get("Days"), "'Days' in Transition", minimum=0),
        date=_parse_date(children.get("Date")),
    )


def _parse_noncurrent_transition(element: Element) -> Transition:
    children = _children(element, "NoncurrentDays NewerNoncurrentVersions StorageClass")
    action = "NoncurrentVersionTransition"
    days = _parse_days(children.get("NoncurrentDays"), f"'NoncurrentDays' in {action}", minimum=0)
    newer = _parse_newer_versions(children.get("NewerNoncurrentVersions"), action)
    if days is None:
        raise xml.malformed()
    return Transition(storage_class=_parse_storage_class(element), days=days, newer_versions=newer)


def _validate_rule(rule: LifecycleRule) -> None:
    expiration, noncurrent = rule.expiration, rule.noncurrent_expiration
    steps = (*rule.transitions, *rule.noncurrent_transitions)
    if not (expiration or noncurrent or rule.abort_days or steps):
        raise S3Error("InvalidRequest", "At least one action needs to be specified in a rule")
    has_tags = bool(rule.effective_filter().tags)
    if has_tags and expiration is not None and expiration.expired_delete_marker is not None:
        raise S3Error("InvalidRequest", "ExpiredObjectDeleteMarker cannot be specified with Tags.")
    if rule.abort_days is not None and rule.effective_filter().has_tags_or_sizes():
        what = "Tags" if has_tags else "Object Size"
        raise S3Error(
            "InvalidRequest", f"AbortIncompleteMultipartUpload cannot be specified with {what}."
        )
    keeps_newer = [step.newer_versions for step in steps]
    keeps_newer += [noncurrent.newer_versions] if noncurrent else []
    if rule.filter is None and any(keeps_newer):
        raise S3Error(
            "InvalidRequest", "NewerNoncurrentVersions element can only be used in Lifecycle V2."
        )
    _check_transitions(rule)


def _check_transitions(rule: LifecycleRule) -> None:
    for steps in (rule.transitions, rule.noncurrent_transitions):
        if len({step.storage_class for step in steps}) != len(steps):
            raise S3Error(
                "InvalidRequest", "'StorageClass' must be different for each action of a rule."
            )
    timed: list[Transition | Expiration] = [*rule.transitions]
    timed += [rule.expiration] if rule.expiration else []
    has_days = any(action.days is not None for action in timed)
    if has_days and any(action.date is not None for action in timed):
        raise S3Error(
            "InvalidRequest",
            "Found mixed 'Date' and 'Days' based Expiration and Transition actions in a rule.",
        )
    if rule.expiration is not None:
        days, date = rule.expiration.days, rule.expiration.date
        if days is not None and any((step.days or 0) >= days for step in rule.transitions):
            raise _order_error("Days", "Expiration", "Transition")
        if date is not None and any(step.date and step.date >= date for step in rule.transitions):
            raise _order_error("Date", "Expiration", "Transition")
    old = rule.noncurrent_expiration
    if old is not None and any(
        (step.days or 0) >= (old.days or 0) for step in rule.noncurrent_transitions
    ):
        names = "NoncurrentVersionExpiration", "NoncurrentVersionTransition"
        raise _order_error("NoncurrentDays", *names)
    _check_order(rule.transitions)
    _check_order(rule.noncurrent_transitions)


def _order_error(element: str, later: str, earlier: str) -> S3Error:
    return S3Error(
        "InvalidArgument",
        f"'{element}' in the {later} action must be greater than '{element}' in the {earlier} "
        "action",
    )


def _check_order(steps: tuple[Transition, ...]) -> None:
    """Refuse transitions to a warmer storage class."""
    known = [step for step in steps if step.storage_class in WARM_TO_COLD]
    ordered = sorted(known, key=lambda step: WARM_TO_COLD.index(step.storage_class))
    for before, after in pairwise(ordered):
        if (after.date or _NEVER, after.days or 0) <= (before.date or _NEVER, before.days or 0):
            raise S3Error(
                "InvalidArgument",
                f"The Transition to {after.storage_class} must come later than that to "
                f"{before.storage_class}.",
            )


def lifecycle_xml(rules: Iterable[LifecycleRule]) -> bytes:
    return xml.document("LifecycleConfiguration", *(_rule_xml(rule) for rule in rules))


def _rule_xml(rule: LifecycleRule) -> str:
    expiration, noncurrent = rule.expiration, rule.noncurrent_expiration
    parts = [
        xml.tag("ID", rule.rule_id),
        xml.tags(Prefix=rule.prefix) if rule.filter is None else _filter_xml(rule.filter),
        xml.tag("Status", xml.status_text(rule.is_enabled)),
        *(_transition_xml("Transition", "Days", step) for step in rule.transitions),
    ]
    if expiration is not None:
        marker = expiration.expired_delete_marker
        expired = None if marker is None else str(marker).lower()
        days, date = expiration.days, _format_date(expiration.date)
        content = xml.tags(Days=days, Date=date, ExpiredObjectDeleteMarker=expired)
        parts.append(xml.element("Expiration", content))
    for step in rule.noncurrent_transitions:
        parts.append(_transition_xml("NoncurrentVersionTransition", "NoncurrentDays", step))
    if noncurrent is not None:
        days, newer = noncurrent.days, noncurrent.newer_versions
        content = xml.tags(NoncurrentDays=days, NewerNoncurrentVersions=newer)
        parts.append(xml.element("NoncurrentVersionExpiration", content))
    abort = xml.tags(DaysAfterInitiation=rule.abort_days)
    return xml.element("Rule", *parts, xml.element("AbortIncompleteMultipartUpload", abort))


def _format_date(date: datetime | None) -> str | None:
    return None if date is None else f"{date.date().isoformat()}T00:00:00.000Z"


def _filter_xml(rule_filter: LifecycleFilter) -> str:
    tags = "".join(f"<Tag>{xml.tags(Key=k, Value=v)}</Tag>" for k, v in rule_filter.tags)
    sizes = zip(SIZES, (rule_filter.larger_than_bytes, rule_filter.smaller_than_bytes), strict=True)
    inner = xml.tags(Prefix=rule_filter.prefix) + tags + xml.tags(**dict(sizes))
    return f"<Filter>{f'<And>{inner}</And>' if rule_filter.is_and else inner}</Filter>"


def _transition_xml(name: str, days_name: str, step: Transition) -> str:
    days = xml.tags(**{days_name: step.days}, Date=_format_date(step.date))
    more = xml.tags(NewerNoncurrentVersions=step.newer_versions, StorageClass=step.storage_class)
    return f"<{name}>{days}{more}</{name}>"


def to_json(rules: Iterable[LifecycleRule]) -> list[dict[str, Any]]:
    """Return rules as JSON values, without the fields that are not set."""
    return [_to_json_value(rule) for rule in rules]


def _to_json_value(value: Any) -> Any:
    if isinstance(value, datetime):
        return value.isoformat()
    if isinstance(value, tuple):
        return [_to_json_value(item) for item in value]
    names = getattr(type(value), "__slots__", None)
    if names is None:
        return value
    fields = {name: getattr(value, name) for name in names}
    return {name: _to_json_value(item) for name, item in fields.items() if item not in (None, ())}


def from_json(values: Iterable[Mapping[str, Any]]) -> tuple[LifecycleRule, ...]:
    return tuple(_rule_from_json(value) for value in values)


def _rule_from_json(value: Mapping[str, Any]) -> LifecycleRule:
    fields = dict(value)
    if "filter" in fields:
        tags = tuple((str(name), str(text)) for name, text in fields["filter"].get("tags", ()))
        fields["filter"] = LifecycleFilter(**{**fields["filter"], "tags": tags})
    if "expiration" in fields:
        fields["expiration"] = Expiration(**_with_parsed_date(fields["expiration"]))
    if "noncurrent_expiration" in fields:
        fields["noncurrent_expiration"] = NoncurrentExpiration(**fields["noncurrent_expiration"])
    for name in ("transitions", "noncurrent_transitions"):
        fields[name] = tuple(Transition(**_with_parsed_date(step)) for step in fields.get(name, ()))
    return LifecycleRule(**fields)


def _with_parsed_date(value: Mapping[str, Any]) -> dict[str, Any]:
    fields = dict(value)
    if "date" in fields:
        fields["date"] = datetime.fromisoformat(fields["date"])
    return fields
