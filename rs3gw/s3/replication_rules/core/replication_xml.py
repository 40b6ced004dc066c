"""Read and write ReplicationConfiguration documents: XML for clients, JSON for the database."""

import re
from collections.abc import Callable, Iterable, Mapping
from dataclasses import asdict, dataclass, fields
from itertools import pairwise
from typing import Any
from xml.etree.ElementTree import Element

from replication.core.rule_options import PRIORITY_MAX
from rs3gw.s3.core import kms_requests, rule_elements, xml
from rs3gw.s3.core.errors import S3Error
from rs3gw.s3.core.storage_classes import STORAGE_CLASSES


@dataclass(frozen=True, slots=True, kw_only=True)
class DocumentFilter:
    """The Filter of a rule; `is_and` tells whether it is written as an And."""

    prefix: str | None = None
    tags: tuple[tuple[str, str], ...] = ()
    is_and: bool = False


@dataclass(frozen=True, slots=True, kw_only=True)
class StatusElement:
    """An element with a Status, and for some with Minutes."""

    is_enabled: bool
    minutes: int | None = None


@dataclass(frozen=True, slots=True, kw_only=True)
class DocumentRule:
    """A Rule of a ReplicationConfiguration; None and "" stand for missing elements.

    Attributes:
        prefix: Only in version 1 of the schema, which has no Filter.
        account: Stored and returned, without effect; like `owns_replicas` and `existing_objects`.
        kms_objects: Objects under a named key are left out only if this is False.
    """

    rule_id: str
    is_enabled: bool
    bucket: str
    region: str = ""
    priority: int | None = None
    prefix: str | None = None
    filter: DocumentFilter | None = None
    delete_markers: bool | None = None
    replica_changes: bool | None = None
    kms_objects: bool | None = None
    existing_objects: bool | None = None
    account: str = ""
    owns_replicas: bool = False
    storage_class: str = ""
    replica_key: str = ""
    time: StatusElement | None = None
    metrics: StatusElement | None = None


ROLE_CHARS_MAX = 2048
MINUTES_MAX = 365 * 24 * 60
_ARN = re.compile(r"arn:[a-z0-9-]+:s3:([a-z0-9.-]*):\d*:([a-z0-9][a-z0-9.-]{1,61}[a-z0-9])")
_WRONG_VERSION = (
    "{} for this version of Cross Region Replication configuration schema. "
    "Please refer to S3 Developer Guide for more information."
)


def parse_replication(
    body: bytes, *, new_id: Callable[[], str]
) -> tuple[str, tuple[DocumentRule, ...]]:
    """Return Role and rules of a ReplicationConfiguration; `new_id` names rules without an ID."""
    root = xml.parse(body)
    xml.expect_root(root, "ReplicationConfiguration")
    children = xml.children(root, "Role Rule", repeated=("Rule",))
    role = children["Role"].text or "" if "Role" in children else None
    if role is None or len(role) > ROLE_CHARS_MAX:
        raise xml.malformed()
    rules = tuple(_parse_rule(element, new_id) for element in rule_elements.rule_children(root))
    _check_rule_set(rules)
    return role, rules


def _check_rule_set(rules: tuple[DocumentRule, ...]) -> None:
    rule_elements.check_unique(rule.rule_id for rule in rules)
    version_1 = [rule for rule in rules if rule.filter is None]
    if not version_1:
        return
    if len(version_1) != len(rules):
        raise S3Error(
            "InvalidRequest", "Rules with a Filter and rules with a Prefix cannot be mixed."
        )
    if len({(rule.region, rule.bucket) for rule in version_1}) > 1:
        raise S3Error(
            "InvalidRequest", "Number of distinct destination bucket ARNs cannot exceed 1"
        )
    prefixes = sorted(rule.prefix or "" for rule in version_1)
    for shorter, longer in pairwise(prefixes):
        # Sorted, the longer prefix comes right after the shorter one.
        if longer.startswith(shorter):
            raise S3Error(
                "InvalidRequest", f"Found overlapping prefixes '{shorter}' and '{longer}'"
            )


def _parse_rule(element: Element, new_id: Callable[[], str]) -> DocumentRule:
    children = xml.children(
        element,
        "ID Priority Prefix Filter Status SourceSelectionCriteria ExistingObjectReplication "
        "Destination DeleteMarkerReplication",
    )
    rule_id = rule_elements.parse_rule_id(children.get("ID"), new_id)
    if ("Prefix" in children) == ("Filter" in children) or "Destination" not in children:
        raise xml.malformed()
    rule_filter = _parse_filter(children["Filter"]) if "Filter" in children else None
    markers = _parse_status(children.get("DeleteMarkerReplication"))
    priority = _parse_number(children.get("Priority"), PRIORITY_MAX)
    _check_version(rule_filter, priority, markers)
    criteria = _parse_criteria(children.get("SourceSelectionCriteria"))
    return DocumentRule(
        rule_id=rule_id,
        is_enabled=rule_elements.is_enabled(children.get("Status")),
        priority=priority,
        prefix=rule_elements.parse_prefix(children.get("Prefix")),
        filter=rule_filter,
        delete_markers=markers,
        existing_objects=_parse_status(children.get("ExistingObjectReplication")),
        kms_objects=criteria["SseKmsEncryptedObjects"],
        replica_changes=criteria["ReplicaModifications"],
        **_parse_destination(children["Destination"]),
    )


def _check_version(
    rule_filter: DocumentFilter | None,
    priority: int | None,
    markers: bool | None,  # noqa: FBT001
) -> None:
    """Refuse elements of one version of the schema in a rule of the other."""
    if rule_filter is None:
        for name, value in (("DeleteMarkerReplication", markers), ("Priority", priority)):
            if value is not None:
                raise S3Error("InvalidRequest", _WRONG_VERSION.format(f"{name} cannot be used"))
        return
    for name, value in (("Priority", priority), ("DeleteMarkerReplication", markers)):
        if value is None:
            raise S3Error("InvalidRequest", _WRONG_VERSION.format(f"{name} must be specified"))
    if markers and rule_filter.tags:
        raise S3Error(
            "InvalidRequest",
            "Delete marker replication is not supported if any Tag filter is specified. Please "
            "refer to S3 Developer Guide for more information.",
        )


def _parse_status(element: Element | None) -> bool | None:
    if element is None:
        return None
    return rule_elements.is_enabled(xml.children(element, "Status").get("Status"))


def _parse_number(element: Element | None, maximum: int) -> int | None:
    if element is None:
        return None
    text = rule_elements.text(element)
    if not text.isascii() or not text.isdigit() or len(text) > 12 or int(text) > maximum:
        raise xml.malformed()
    return int(text)


def _parse_filter(element: Element) -> DocumentFilter:
    children = xml.children(element, "Prefix Tag And")
    if len(children) > 1:
        raise xml.malformed()
    is_and = "And" in children
    inner = children.get("And", element)
    named = xml.children(inner, "Prefix Tag", repeated=("Tag",) if is_and else ())
    tags = rule_elements.parse_tags(inner)
    return DocumentFilter(
        prefix=rule_elements.parse_prefix(named.get("Prefix")),
        tags=tuple(xml.check_tags(tags, tags_max=len(tags)).items()),
        is_and=is_and,
    )


def _parse_criteria(element: Element | None) -> dict[str, bool | None]:
    names = "SseKmsEncryptedObjects ReplicaModifications"
    children = {} if element is None else xml.children(element, names)
    return {name: _parse_status(children.get(name)) for name in names.split()}


def _parse_destination(element: Element) -> dict[str, Any]:
    children = xml.children(
        element,
        "Bucket Account StorageClass AccessControlTranslation EncryptionConfiguration "
        "ReplicationTime Metrics",
    )
    arn = _ARN.fullmatch(rule_elements.text(children.get("Bucket")))
    if arn is None:
        raise S3Error("InvalidArgument", "Invalid bucket ARN.")
    storage_class = rule_elements.text(children.get("StorageClass"))
    if "StorageClass" in children and storage_class not in STORAGE_CLASSES:
        raise xml.malformed()
    time = _parse_status_element(children.get("ReplicationTime"), "Time")
    metrics = _parse_status_element(children.get("Metrics"), "EventThreshold")
    if time is not None and time.is_enabled and not (metrics and metrics.is_enabled):
        raise S3Error("InvalidRequest", "Metrics must be enabled when ReplicationTime is enabled.")
    return {
        "region": arn[1],
        "bucket": arn[2],
        "account": rule_elements.text(children.get("Account")),
        "owns_replicas": _parse_owner_override(children.get("AccessControlTranslation")),
        "storage_class": storage_class,
        "replica_key": _parse_replica_key(children.get("EncryptionConfiguration")),
        "time": time,
        "metrics": metrics,
    }


def _parse_replica_key(element: Element | None) -> str:
    children = {} if element is None else xml.children(element, "ReplicaKmsKeyID")
    return kms_requests.check_key(rule_elements.text(children.get("ReplicaKmsKeyID")))


def _parse_owner_override(element: Element | None) -> bool:
    if element is None:
        return False
    if rule_elements.text(xml.children(element, "Owner").get("Owner")) != "Destination":
        raise xml.malformed()
    return True


def _parse_status_element(element: Element | None, limit_name: str) -> StatusElement | None:
    if element is None:
        return None
    children = xml.children(element, f"Status {limit_name}")
    minutes = None
    if limit_name in children:
        inner = xml.children(children[limit_name], "Minutes")
        minutes = _parse_number(inner.get("Minutes"), MINUTES_MAX)
        if not minutes:
            raise xml.malformed()
    is_enabled = rule_elements.is_enabled(children.get("Status"))
    if is_enabled and minutes is None and limit_name == "Time":
        raise xml.malformed()
    return StatusElement(is_enabled=is_enabled, minutes=minutes)


_FIELDS = frozenset(field.name for field in fields(DocumentRule))


def replication_xml(role: str, rules: Iterable[DocumentRule]) -> bytes:
    return xml.document("ReplicationConfiguration", xml.tag("Role", role), *map(_rule_xml, rules))


def _rule_xml(rule: DocumentRule) -> str:
    return xml.element(
        "Rule",
        xml.tags(ID=rule.rule_id, Priority=rule.priority, Prefix=rule.prefix),
        "" if rule.filter is None else _filter_xml(rule.filter),
        xml.tag("Status", xml.status_text(rule.is_enabled)),
        xml.element(
            "SourceSelectionCriteria",
            xml.status_element("SseKmsEncryptedObjects", rule.kms_objects),
            xml.status_element("ReplicaModifications", rule.replica_changes),
        ),
        xml.status_element("ExistingObjectReplication", rule.existing_objects),
        _destination_xml(rule),
        xml.status_element("DeleteMarkerReplication", rule.delete_markers),
    )


def _filter_xml(rule_filter: DocumentFilter) -> str:
    tags = (xml.element("Tag", xml.tags(Key=name, Value=value)) for name, value in rule_filter.tags)
    inner = "".join([xml.tags(Prefix=rule_filter.prefix), *tags])
    return f"<Filter>{xml.element('And', inner) if rule_filter.is_and else inner}</Filter>"


def _destination_xml(rule: DocumentRule) -> str:
    owner = xml.tags(Owner="Destination" if rule.owns_replicas else None)
    return xml.element(
        "Destination",
        xml.tag("Bucket", f"arn:aws:s3:{rule.region}::{rule.bucket}"),
        xml.tags(Account=rule.account or None, StorageClass=rule.storage_class or None),
        xml.element("AccessControlTranslation", owner),
        xml.element("EncryptionConfiguration", xml.tags(ReplicaKmsKeyID=rule.replica_key or None)),
        _limit_xml("ReplicationTime", "Time", rule.time),
        _limit_xml("Metrics", "EventThreshold", rule.metrics),
    )


def _limit_xml(name: str, limit_name: str, switch: StatusElement | None) -> str:
    if switch is None:
        return ""
    limit = xml.element(limit_name, xml.tags(Minutes=switch.minutes))
    return xml.element(name, xml.tag("Status", xml.status_text(switch.is_enabled)), limit)


def to_json(rules: Mapping[str, DocumentRule]) -> dict[str, dict[str, Any]]:
    """Return rules as JSON values, without the fields that are not set."""
    return {
        name: {field: value for field, value in asdict(rule).items() if value is not None}
        for name, rule in rules.items()
    }


def from_json(values: Mapping[str, Mapping[str, Any]]) -> dict[str, DocumentRule]:
    """Read the JSON of `to_json`; fields of later releases are ignored."""
    return {name: _rule_from_json(value) for name, value in values.items()}


def _rule_from_json(value: Mapping[str, Any]) -> DocumentRule:
    known = {name: content for name, content in value.items() if name in _FIELDS}
    if "filter" in known:
        rule_filter = known["filter"]
        tags = tuple((str(name), str(text)) for name, text in rule_filter["tags"])
        known["filter"] = DocumentFilter(
            prefix=rule_filter["prefix"], tags=tags, is_and=rule_filter["is_and"]
        )
    for name in ("time", "metrics"):
        if name in known:
            known[name] = StatusElement(**known[name])
    return DocumentRule(**known)
