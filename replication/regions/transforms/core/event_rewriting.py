"""Changes the names, headers and tags of an event as its rule says.

Dot, clock and context never change, so the receiver recognises duplicates and resolves conflicts. A
bucket with another name there also has another incarnation. Both regions map the two by the same
XOR, so a reverse rule finds the original bucket.
"""

import hashlib
import json
import re
from collections.abc import Iterable, Mapping, Sequence, Sized
from dataclasses import dataclass, replace
from fnmatch import fnmatchcase
from typing import Any
from uuid import UUID

from replication.core.events import (
    COPIED,
    OF_ORIGINAL,
    ORIGINAL,
    PLACED,
    EventKind,
    ReplicationEvent,
)
from replication.core.filters import ReplicationFilter
from replication.core.owed import Form, owed
from replication.core.rule_options import check_ranges
from replication.core.rules import REPLICA_KEY, Rule
from rs3gw.common import hlc
from rs3gw.storage.core.bucket_name_rules import check_bucket_name
from rs3gw.storage.core.copy_wanted import HERE, STAND_IN, encode_placing
from rs3gw.storage.core.siblings import NULL_VERSION

STEPS_MAX = 20
TEXT_HEADERS = (
    "content_type",
    "cache_control",
    "content_disposition",
    "content_encoding",
    "content_language",
    "expires",
    "website_redirect",
)
BODY_KINDS = ("recompress", "custom")
ENCODINGS = ("gzip", "zstd", "identity")
# The properties of its object that a delete carries, so that rules can select it.
_FACTS = ("size", "tags", "metadata", "content_type")
_OPTIONS_BY_KIND = {
    "prefix": {"from", "to"},
    "headers": {"set", "remove"},
    "metadata": {"set", "remove"},
    "tags": {"set", "remove"},
    "recompress": {"encoding"},
    "custom": {"name", "params"},
    "key": {"name"},
}
_KEY_NAME = re.compile(r"[!-~]{1,2048}")

Step = Mapping[str, Any]


class BadTransform(ValueError):
    """A step of a rule's transforms is invalid; the message says which and why."""


@dataclass(frozen=True, slots=True)
class BucketMapping:
    """The source and the destination of a rule."""

    region: str
    bucket: str
    other_region: str
    other_bucket: str

    def incarnation(self, own: str) -> str:
        """Return the incarnation there of a bucket's incarnation here, or the other way round."""
        if self.bucket == self.other_bucket or not own:
            return own
        ends = [f"{self.region}/{self.bucket}", f"{self.other_region}/{self.other_bucket}"]
        mask = hashlib.sha256("\n".join(sorted(ends)).encode()).digest()[:16]
        return str(UUID(int=UUID(own).int ^ int.from_bytes(mask, "big")))


def bucket_mapping(rule: Rule, own_region: str) -> BucketMapping:
    return BucketMapping(own_region, rule.bucket, rule.region, rule.target_bucket)


def check_rule(rule: Rule, others: Iterable[Rule]) -> None:
    """Raise `ValueError` if a rule is invalid, or conflicts with others to the same region."""
    check_ranges(rule)
    target = rule.target_bucket
    if problem := check_bucket_name(target):
        raise ValueError(f"{target!r} is not a valid bucket name: {problem.rstrip('.')}")
    check_steps(rule.transforms, rule.filter)
    if rule.read_through and body_steps(rule):
        raise ValueError("read-through cannot be combined with transforms that change the bytes")
    for other in others:
        if other.target_bucket != target:
            # A lane sends each change to a region once.
            raise ValueError(
                f"the rule {other.name} already copies this bucket to {other.target_bucket} "
                "there; all rules from one bucket to one region must have the same destination "
                "bucket"
            )


def check_steps(steps: Sequence[Step], objects: ReplicationFilter) -> None:
    """Raise `BadTransform` if a step is unknown, incomplete, or would give two keys one name."""
    if not isinstance(steps, Sized):
        raise BadTransform("transforms must be a list")
    if len(steps) > STEPS_MAX:
        raise BadTransform(f"a rule has at most {STEPS_MAX} transforms")
    for number, step in enumerate(steps, start=1):
        if problem := _step_error(step, objects):
            raise BadTransform(f"transform {number}: {problem}")
    if sum(step["kind"] == "prefix" for step in steps) > 1:
        raise BadTransform("a rule replaces one prefix at most")
    if sum(step["kind"] == "key" for step in steps) > 1:
        raise BadTransform("a rule names one encryption key at most")


def _step_error(step: Step, objects: ReplicationFilter) -> str:
    kind = step.get("kind") if isinstance(step, Mapping) else None
    if not isinstance(kind, str) or kind not in _OPTIONS_BY_KIND:
        return f"kind must be one of {', '.join(_OPTIONS_BY_KIND)}"
    unknown = set(step) - _OPTIONS_BY_KIND[kind] - {"kind"}
    if unknown:
        return f"{kind} has no option {', '.join(sorted(unknown))}"
    if kind == "prefix":
        return _prefix_step_error(step, objects)
    if kind == "key":
        is_name = isinstance(step.get("name"), str) and _KEY_NAME.fullmatch(step["name"])
        return "" if is_name else '"name" must be the name, alias or ARN of an encryption key'
    if kind == "recompress":
        is_known = step.get("encoding") in ENCODINGS
        return "" if is_known else f"encoding must be one of {', '.join(ENCODINGS)}"
    return _custom_step_error(step) if kind == "custom" else _set_remove_step_error(step)


def _prefix_step_error(step: Step, objects: ReplicationFilter) -> str:
    old, new = step.get("from", ""), step.get("to", "")
    if not isinstance(old, str) or not isinstance(new, str):
        return '"from" and "to" must be strings'
    if not objects.fixed_prefix().startswith(old):
        # Otherwise removing the prefix a/ would map both a/x and x to x.
        return (
            f"the filter must require the prefix {old!r}, or two keys could map to the same "
            "destination key"
        )
    return ""


def _set_remove_step_error(step: Step) -> str:
    wanted, removed = step.get("set", {}), step.get("remove", [])
    is_map = isinstance(wanted, Mapping) and all(isinstance(text, str) for text in wanted.values())
    if not is_map or not isinstance(removed, list) or not all(isinstance(n, str) for n in removed):
        return '"set" must be an object of strings, and "remove" a list of names'
    if step["kind"] == "headers" and (set(wanted) | set(removed)) - set(TEXT_HEADERS):
        return f"the supported headers are {', '.join(TEXT_HEADERS)}"
    return "" if wanted or removed else 'the transform needs "set" or "remove"'


def _custom_step_error(step: Step) -> str:
    if not isinstance(step.get("name"), str) or not step["name"]:
        return '"name" must be the name of a registered transform'
    return "" if isinstance(step.get("params", {}), Mapping) else '"params" must be an object'


def body_steps(rule: Rule) -> tuple[Step, ...]:
    """Return the transforms of a rule that change the bytes of objects."""
    return tuple(step for step in rule.transforms if step["kind"] in BODY_KINDS)


def transforms_digest(steps: Sequence[Step]) -> str:
    """Return a short hash of these transforms."""
    text = json.dumps([dict(step) for step in steps], sort_keys=True)
    return hashlib.sha256(text.encode()).hexdigest()[:16]


def with_original_dot(event: ReplicationEvent) -> ReplicationEvent:
    """Return an event about a stand-in as other regions know it: with the original's dot."""
    if ORIGINAL not in event.payload and OF_ORIGINAL not in event.payload:
        return event
    payload = dict(event.payload)
    if OF_ORIGINAL in payload:
        payload["of_actor"], payload["of_seq"] = payload.pop(OF_ORIGINAL)
    original = payload.pop(ORIGINAL, None)
    if original is None:
        return replace(event, payload=payload)
    if PLACED in payload:
        payload[PLACED] %= STAND_IN
        payload["headers"] = {n: v for n, v in payload["headers"].items() if n != ORIGINAL}
    return replace(
        event,
        actor=original["actor"],
        seq=original["seq"],
        origin_region=original["region"],
        origin_node=original["node"],
        payload=payload | {COPIED: True},
    )


def withdrawal_event(
    event: ReplicationEvent, decided_hlc: int, *, hides_older: bool = False
) -> ReplicationEvent:
    """Return the event that withdraws a version's copy from the destination.

    Unlike a delete, this can be reversed: the version keeps its dot. Versions that the destination
    wrote itself are kept.

    Args:
        decided_hlc: When it was decided; 0 for a version that has not been sent.
        hides_older: Whether older versions of the key stay, and are not to show in its place.
    """
    event, kind = with_original_dot(event), EventKind.DELETE_OBJECT_VERSION
    if event.version_id == NULL_VERSION:
        kind = EventKind.DELETE_OBJECT
    elif hides_older:
        kind = EventKind.PUT_DELETE_MARKER
    facts = {**event.payload, **event.payload.get("was", {})}
    was = {name: facts[name] for name in _FACTS if facts.get(name)}
    placing = encode_placing(decided_hlc, is_here=False)
    return replace(
        event,
        kind=kind,
        body_sha256="",
        body_size_bytes=0,
        payload={"was": was, COPIED: True, PLACED: placing},
    )


def restoration_event(event: ReplicationEvent, decided_hlc: int) -> ReplicationEvent:
    """Return the event that restores a removed copy, which is wanted since `decided_hlc`."""
    event = with_original_dot(event)
    placing = max(encode_placing(decided_hlc, is_here=True), int(event.payload.get(PLACED, HERE)))
    return replace(event, payload={**event.payload, COPIED: True, PLACED: placing})


def destination_location(rule: Rule, key: str) -> tuple[str, str]:
    """Return an object's bucket and key at the destination."""
    return rule.target_bucket, destination_key(key, rule)


def may_orphan_copies(former: Rule, rule: Rule) -> bool:
    """Return whether an edited rule may select fewer objects, or put them elsewhere."""
    return _placement_fields(former) != _placement_fields(rule)


def _placement_fields(rule: Rule) -> tuple[object, ...]:
    return rule.bucket, rule.region, rule.target_bucket, rule.filter, rule.renames


def choose_former_rule(
    former: Iterable[Rule], ranked: Iterable[Rule], event: ReplicationEvent, *, own_region: str
) -> Rule | None:
    """Return the `former` rule that put an object where none of the `ranked` rules puts it now."""
    sent_by = _selecting_rule(former, event, own_region)
    if sent_by is None:
        return None
    # A rule that is disabled or skips old objects still keeps the copies that it made.
    present = [replace(rule, is_enabled=True, since_hlc=0) for rule in ranked]
    rule = _selecting_rule(present, event, own_region)
    if rule is not None and destination_location(rule, event.key) == destination_location(
        sent_by, event.key
    ):
        return None
    return sent_by


def _selecting_rule(
    ranked: Iterable[Rule], event: ReplicationEvent, own_region: str
) -> Rule | None:
    """Return the rule that selects a version or delete marker, whenever that was written."""
    timeless = [replace(rule, places_since_ms=0) for rule in ranked]
    found = owed(timeless, event, own_region=own_region)
    return found.rule if found and found.form is Form.CHANGE else None


def rewrite_event(event: ReplicationEvent, rule: Rule, *, own_region: str) -> ReplicationEvent:
    """Return an event with a rule's transforms applied, except those of its body."""
    event = with_original_dot(event)
    if event.kind == EventKind.PUT_OBJECT_TAGGING and COPIED in event.payload:
        event = _outranking_earlier_forms(event, rule)
    keeps_name = event.bucket == rule.bucket == rule.target_bucket
    if keeps_name and not rule.transforms and not rule.storage_class:
        return event
    passage = bucket_mapping(rule, own_region)
    payload = dict(event.payload)
    if event.kind == EventKind.DELETE_BUCKET and isinstance(payload.get("incarnations"), list):
        payload["incarnations"] = [passage.incarnation(one) for one in payload["incarnations"]]
    if event.kind == EventKind.PUT_OBJECT:
        payload = _rewrite_object(payload, rule)
    elif event.kind == EventKind.PUT_OBJECT_TAGGING:
        for step in rule.transforms:
            if step["kind"] == "tags":
                payload["value"] = _apply_step(payload["value"], step)
    return replace(
        event,
        bucket=passage.other_bucket,
        bucket_incarnation=passage.incarnation(event.bucket_incarnation),
        key=destination_key(event.key, rule),
        payload=payload,
    )


def _outranking_earlier_forms(tagging: ReplicationEvent, rule: Rule) -> ReplicationEvent:
    """Date a change of tags at the rule's last new transform, so that it replaces its own copy."""
    terms = (rule, *(period.terms for period in rule.past.periods))
    if not any(step["kind"] == "tags" for one in terms for step in one.transforms):
        return tagging
    return replace(tagging, hlc=max(tagging.hlc, hlc.pack(rule.past.reshaped_ms)))


def destination_key(key: str, rule: Rule) -> str:
    """Return an object's key at the destination."""
    for step in rule.transforms:
        old = step.get("from", "")
        if step["kind"] == "prefix" and key and key.startswith(old):
            return str(step.get("to", "")) + key[len(old) :]
    return key


def source_key(key: str, rule: Rule) -> str:
    """Return the source key for a key at the destination; "" if the rule maps none to it."""
    for step in rule.renames:
        new = step.get("to", "")
        return str(step.get("from", "")) + key[len(new) :] if key.startswith(new) else ""
    return key


def _rewrite_object(payload: dict[str, Any], rule: Rule) -> dict[str, Any]:
    headers = dict(payload.get("headers", {}))
    if rule.storage_class:
        headers["storage_class"] = rule.storage_class
    if rule.replica_key and "arn" in headers.get("encryption", ()):
        headers["encryption"] = {**headers["encryption"], REPLICA_KEY: rule.replica_key}
    for step in rule.transforms:
        if step["kind"] == "headers":
            # An event stores the media type separately from its other headers.
            all_headers = {**headers, "content_type": payload.get("content_type", "")}
            texts = _apply_step({n: t for n, t in all_headers.items() if n in TEXT_HEADERS}, step)
            headers = {n: t for n, t in headers.items() if n not in TEXT_HEADERS} | texts
            payload["content_type"] = headers.pop("content_type", "") or "binary/octet-stream"
        elif step["kind"] in ("metadata", "tags"):
            payload[step["kind"]] = _apply_step(payload.get(step["kind"], {}), step)
    return {**payload, "headers": headers}


def _apply_step(current: Mapping[str, Any], step: Step) -> dict[str, Any]:
    patterns = step.get("remove", [])
    kept = {
        name: text
        for name, text in current.items()
        if not any(fnmatchcase(name, pattern) for pattern in patterns)
    }
    return kept | dict(step.get("set", {}))
