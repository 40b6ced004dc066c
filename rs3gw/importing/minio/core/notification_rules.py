"""Turns the notification rules of MinIO's buckets into ours, and names their targets."""

from collections import Counter
from collections.abc import Collection, Iterable, Mapping
from contextlib import suppress
from typing import NamedTuple
from xml.etree.ElementTree import Element, SubElement, tostring

from rs3gw.importing.minio.core.server_config import DEFAULT_ID
from rs3gw.notifications.core.event_filters import EVENTS
from rs3gw.s3.core import xml
from rs3gw.s3.core.errors import S3Error
from rs3gw.s3.notifications.core.notification_xml import parse_notification

_RENAMED = {
    "s3:ObjectCreated:PutTagging": "s3:ObjectTagging:Put",
    "s3:ObjectCreated:DeleteTagging": "s3:ObjectTagging:Delete",
    "s3:ObjectTransition:*": "s3:LifecycleTransition",
    "s3:ObjectTransition:Complete": "s3:LifecycleTransition",
}
# What a wildcard includes in MinIO only.
_NOT_SENT = {
    "s3:ObjectCreated:*": "changes of retention and legal holds",
    "s3:ObjectAccessed:*": "reads of retention, legal holds and attributes",
    "s3:ObjectTransition:*": "failed transitions",
}


class MinioTarget(NamedTuple):
    """A target as the ARN `arn:minio:sqs:REGION:ID:KIND` names it."""

    target_id: str
    kind: str

    @property
    def name(self) -> str:
        return self.kind if self.target_id == DEFAULT_ID else self.target_id.lower()


def target_names(documents: Iterable[bytes]) -> dict[MinioTarget, str]:
    """Return the targets that some rules use, with their names here."""
    used = set()
    for document in documents:
        # The import of the bucket reports a wrong document.
        with suppress(S3Error, ValueError):
            used |= set(map(_parse_target_arn, xml.parse(document).iter("Queue")))
    # In MinIO, targets of different kinds may have the same id.
    counts = Counter(one.name for one in used)
    return {
        one: one.name if counts[one.name] == 1 else f"{one.target_id}-{one.kind}"
        for one in sorted(used)
    }


def convert_rules(
    document: bytes, notes: list[str], names: Mapping[MinioTarget, str], usable: Collection[str]
) -> str:
    """Return the rules of a bucket; "" if it has none, or if a target is not `usable`."""
    root = xml.parse(document)
    for number, rule in enumerate(root, start=1):
        ids = [one.text for one in rule.findall("Id") if one.text]
        events = _convert_events([str(one.text) for one in rule.findall("Event")], notes)
        rule[:] = [one for one in rule if one.tag not in ("Id", "Event")]
        SubElement(rule, "Id").text = ids[0] if ids else f"minio-{number}"
        for event in events:
            SubElement(rule, "Event").text = event
    root[:] = [rule for rule in root if rule.find("Event") is not None]
    for arn in root.iter("Queue"):
        target = _parse_target_arn(arn)
        arn.text = f"arn:minio:sqs::{names.get(target, target.name)}:{target.kind}"
    rules = parse_notification(tostring(root), region="", new_id=str)
    missing = sorted({rule.target for rule in rules}.difference(usable))
    notes += [f"Add the notification target {one} for the team; import again." for one in missing]
    return tostring(root, encoding="unicode") if rules and not missing else ""


def _parse_target_arn(arn: Element) -> MinioTarget:
    *_, target_id, kind = str(arn.text).split(":")
    return MinioTarget(target_id, kind)


def _convert_events(given: list[str], notes: list[str]) -> list[str]:
    events = [_RENAMED.get(one, one) for one in given]
    notes += [f"{one} does not include {_NOT_SENT[one]} here." for one in given if one in _NOT_SENT]
    notes += [
        f"The event {one} is left out: rs3gw has none." for one in events if one not in EVENTS
    ]
    return [one for one in events if one in EVENTS]
