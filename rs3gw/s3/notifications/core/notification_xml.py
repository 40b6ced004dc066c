"""Reads and writes S3's NotificationConfiguration."""

import re
from collections.abc import Callable, Iterable
from itertools import combinations
from xml.etree.ElementTree import Element

from rs3gw.notifications.core.event_filters import EVENTS, Rule
from rs3gw.s3.core import rule_elements, xml
from rs3gw.s3.core.errors import S3Error

RULES_MAX = 100
_SERVICES = {"Queue": "sqs", "Topic": "sns", "CloudFunction": "lambda"}
_ELEMENTS = [f"{name}Configuration" for name in _SERVICES]
_ARN = re.compile(r"arn:([\w-]+):(\w+):([\w.-]*):([\w.-]*):(?:function:)?([\w.-]+)", re.ASCII)
ARN_CHARS_MAX = 300


def parse_notification(body: bytes, *, region: str, new_id: Callable[[], str]) -> list[Rule]:
    root = xml.parse(body)
    xml.expect_root(root, "NotificationConfiguration")
    if root.find("EventBridgeConfiguration") is not None:
        raise S3Error("NotImplemented", "EventBridge is not supported. Use a QueueConfiguration.")
    xml.children(root, " ".join(_ELEMENTS), repeated=_ELEMENTS)
    if len(root) > RULES_MAX:
        raise S3Error("InvalidArgument", f"A bucket has at most {RULES_MAX} notification rules.")
    rules = [_parse_rule(element, region, new_id) for element in root]
    rule_elements.check_unique(rule.rule_id for rule in rules)
    if any(one.overlaps(other) for one, other in combinations(rules, 2)):
        raise S3Error(
            "InvalidArgument",
            "Two rules would send the same event to one target. Change or remove one. "
            # `mc event add --ignore-existing` looks for all of these words.
            "(An object key name filtering rule defined with overlapping prefixes, overlapping "
            "suffixes, or overlapping combinations of prefixes and suffixes for the same event "
            "types.)",
        )
    return rules


def _parse_rule(element: Element, region: str, new_id: Callable[[], str]) -> Rule:
    kind = element.tag.removesuffix("Configuration")
    if element.find("InvocationRole") is not None:
        raise S3Error("NotImplemented", "InvocationRole is not supported. Leave it out.")
    parts = xml.children(element, f"Id Event Filter {kind}", repeated=["Event"])
    if not {kind, "Event"} <= parts.keys():
        raise xml.malformed()
    events = list(dict.fromkeys(map(rule_elements.text, element.findall("Event"))))
    for event in events:
        if event not in EVENTS:
            raise _invalid(f"Choose one of the events {', '.join(EVENTS)}.", "Event", event)
    arn = rule_elements.text(parts[kind])
    return Rule(
        rule_id=rule_elements.parse_rule_id(parts.get("Id"), new_id),
        element=kind,
        arn=arn,
        target=_target_from_arn(arn, kind, region),
        events=events,
        filters=_parse_filters(parts["Filter"]) if "Filter" in parts else {},
    )


def _target_from_arn(arn: str, kind: str, region: str) -> str:
    match = _ARN.fullmatch(arn) if len(arn) <= ARN_CHARS_MAX else None
    if match is None or match[2] != _SERVICES[kind]:
        example = f"arn:aws:{_SERVICES[kind]}:{region}::TARGET"
        raise _invalid(f"Write the ARN like {example}.", kind, arn)
    if match[3] not in ("", region):
        raise _invalid(f"The destination must be in the bucket's region, {region}.", kind, arn)
    # MinIO writes arn:minio:sqs::NAME:webhook.
    return match[4] if match[1] == "minio" else match[5]


def _parse_filters(element: Element) -> dict[str, str]:
    filters: dict[str, str] = {}
    for key in xml.children(element, "S3Key").values():
        xml.children(key, "FilterRule", repeated=["FilterRule"])
        for rule in key:
            parts = xml.children(rule, "Name Value")
            if len(parts) != 2:
                raise xml.malformed()
            name, value = rule_elements.text(parts["Name"]), parts["Value"].text or ""
            if name.lower() not in ("prefix", "suffix"):
                raise _invalid("Filter by prefix or suffix.", "FilterRule.Name", name)
            if name.lower() in map(str.lower, filters):
                problem = f"A filter has only one {name.lower()}. Add a rule for the other."
                raise _invalid(problem, "FilterRule.Name", name)
            if len(value.encode()) > rule_elements.PREFIX_BYTES_MAX:
                raise _invalid("A filter has at most 1024 bytes.", "FilterRule.Value", value)
            filters[name] = value
    return filters


def _invalid(message: str, name: str, value: str) -> S3Error:
    details = {"ArgumentName": name, "ArgumentValue": value[:ARN_CHARS_MAX]}
    return S3Error("InvalidArgument", message, details=details)


def notification_xml(rules: Iterable[Rule]) -> bytes:
    return xml.document("NotificationConfiguration", "".join(map(_rule_xml, rules)))


def _rule_xml(rule: Rule) -> str:
    content = xml.tag("Id", rule.rule_id) + xml.tag(rule.element, rule.arn)
    content += "".join(xml.tag("Event", event) for event in rule.events)
    filters = "".join(
        f"<FilterRule>{xml.tag('Name', name)}{xml.tag('Value', value)}</FilterRule>"
        for name, value in rule.filters.items()
    )
    content += filters and f"<Filter><S3Key>{filters}</S3Key></Filter>"
    return f"<{rule.element}Configuration>{content}</{rule.element}Configuration>"
