"""Converts between the rules of S3's documents and those of rs3gw, which have more options.

The last document that a client put for a rule is stored. Clients read it back with only those
elements replaced whose options have changed since. A client that puts back what it read changes
nothing, not even options that S3's document cannot express.
"""

from collections.abc import Iterable, Iterator, Mapping
from dataclasses import replace
from typing import Any

from replication.core.filters import ReplicationFilter
from replication.core.rules import Rule
from rs3gw.s3.replication_rules.core.replication_xml import (
    DocumentFilter,
    DocumentRule,
    StatusElement,
)

MINUTE_SECONDS = 60
_ALL = ReplicationFilter()
# Which fields of a document correspond to an option of our rule.
_FIELDS_OF_OPTION: Mapping[str, tuple[str, ...]] = {
    "filter": ("prefix", "filter"),
    "priority": ("priority",),
    "is_enabled": ("is_enabled",),
    "delete_markers": ("delete_markers",),
    "replica_changes": ("replica_changes",),
    "storage_class": ("storage_class",),
    "rpo_seconds": ("time", "metrics"),
    "transforms": ("replica_key",),
}


def options_from_document(document: DocumentRule) -> dict[str, Any]:
    """Return the options of a rule of ours that a document sets."""
    key = document.replica_key
    return {
        "filter": replace(_native_filter(document), skips_sse_kms=document.kms_objects is False),
        "transforms": ({"kind": "key", "name": key},) if key else (),
        "priority": 1 if document.priority is None else document.priority,
        "is_enabled": document.is_enabled,
        # Version 1 of the schema has no element for delete markers, and copies them.
        "delete_markers": document.filter is None or bool(document.delete_markers),
        "replica_changes": bool(document.replica_changes),
        "storage_class": document.storage_class,
        "rpo_seconds": _rpo_seconds(document),
    }


def _native_filter(document: DocumentRule) -> ReplicationFilter:
    rule_filter = document.filter
    if rule_filter is None:
        return ReplicationFilter.prefix(document.prefix or "")
    if not rule_filter.tags:
        return ReplicationFilter.prefix(rule_filter.prefix or "")
    tags = ReplicationFilter.tags(rule_filter.tags)
    if not rule_filter.prefix:
        return tags
    return ReplicationFilter.and_([ReplicationFilter.prefix(rule_filter.prefix), tags])


def _rpo_seconds(document: DocumentRule) -> int:
    for switch in (document.time, document.metrics):
        if switch is not None and switch.is_enabled and switch.minutes:
            return switch.minutes * MINUTE_SECONDS
    return 0


def to_document(rule: Rule, *, rule_id: str = "") -> DocumentRule:
    """Return the nearest document for a rule; its ID is its name unless another is given."""
    prefix, tags = _prefix_and_tags(replace(rule.filter, skips_sse_kms=False))
    minutes = -(-rule.rpo_seconds // MINUTE_SECONDS)
    target = StatusElement(is_enabled=True, minutes=minutes) if minutes else None
    return DocumentRule(
        rule_id=rule_id or rule.name,
        is_enabled=rule.is_enabled,
        bucket=rule.target_bucket,
        region=rule.region,
        priority=rule.priority,
        filter=DocumentFilter(
            prefix=prefix if prefix or not tags else None,
            tags=tags,
            is_and=len(tags) + bool(prefix) > 1,
        ),
        # S3 never replicates delete markers when a rule filters by tags.
        delete_markers=rule.delete_markers and not tags,
        replica_changes=rule.replica_changes,
        storage_class=rule.storage_class,
        kms_objects=False if rule.filter.skips_sse_kms else bool(rule.replica_key) or None,
        replica_key=rule.replica_key,
        time=target,
        metrics=target,
    )


def _prefix_and_tags(rule_filter: ReplicationFilter) -> tuple[str, tuple[tuple[str, str], ...]]:
    """Return prefix and tags; only the prefix if the filter has more, or contradicts itself."""
    prefix = rule_filter.fixed_prefix()
    leaves = list(_flatten_filter(rule_filter))
    tags = {pair for leaf in leaves for pair in leaf.required_tags}
    is_possible = all(prefix.startswith(leaf.key_prefix) for leaf in leaves)
    is_possible &= len(dict(tags)) == len(tags)
    is_all = all(
        replace(leaf, key_prefix="", required_tags=(), parts=()) == _ALL for leaf in leaves
    )
    return prefix, tuple(sorted(tags)) if is_possible and is_all else ()


def _flatten_filter(rule_filter: ReplicationFilter) -> Iterator[ReplicationFilter]:
    """Yield a filter and all filters inside it; each of them must match."""
    yield rule_filter
    for part in rule_filter.parts:
        yield from _flatten_filter(part)


def rules_to_documents(
    rules: Iterable[Rule], stored: Mapping[str, DocumentRule]
) -> list[DocumentRule]:
    """Return rules as a client reads them; `stored` has the last put documents by rule name."""
    named = {rule.name: rule for rule in rules}
    # Ignore an ID that has become the name of another rule.
    usable = {n: doc for n, doc in stored.items() if doc.rule_id == n or doc.rule_id not in named}
    documents = [_updated_document(rule, usable.get(name)) for name, rule in named.items()]
    if all(document.filter is None for document in documents):
        return documents
    return [_to_schema_v2(document) for document in documents]


def _updated_document(rule: Rule, stored: DocumentRule | None) -> DocumentRule:
    plain = to_document(rule, rule_id="" if stored is None else stored.rule_id)
    if stored is None:
        return plain
    if (stored.kms_objects is False) != rule.filter.skips_sse_kms:
        stored = replace(stored, kms_objects=plain.kms_objects)
    current, former = options_from_document(plain), options_from_document(stored)
    changed = {
        name: getattr(plain, name)
        for option, names in _FIELDS_OF_OPTION.items()
        if current[option] != former[option]
        for name in names
    }
    if (stored.bucket, stored.region or rule.region) != (plain.bucket, rule.region):
        changed |= {"bucket": plain.bucket, "region": plain.region}
    document = replace(stored, **changed)
    # A rule with one element of version 2 must have all of them.
    has_more = document.priority is not None or document.delete_markers is not None
    return _to_schema_v2(document, plain) if document.filter or has_more else document


def _to_schema_v2(document: DocumentRule, plain: DocumentRule | None = None) -> DocumentRule:
    """Return a rule in version 2 of S3's schema, which has priorities and a Filter."""
    options = options_from_document(document)
    priority = options["priority"] if plain is None else plain.priority
    markers = document.delete_markers
    if markers is None:
        markers = options["delete_markers"] if plain is None else plain.delete_markers
    return replace(
        document,
        prefix=None,
        filter=document.filter or DocumentFilter(prefix=document.prefix or ""),
        priority=priority,
        delete_markers=markers,
    )


def merge_document(rule: Rule, before: DocumentRule, put: DocumentRule) -> Rule:
    """Return a rule after a client put a document for it; its destination is not changed.

    Args:
        before: The document that the client could read.
        put: The document that it sent.
    """
    old, new = options_from_document(before), options_from_document(put)
    changed = {name: new[name] for name in new if new[name] != old[name]}
    if "transforms" in changed:
        changed["transforms"] += tuple(one for one in rule.transforms if one["kind"] != "key")
    if _native_filter(before) == _native_filter(put):
        changed["filter"] = replace(rule.filter, skips_sse_kms=put.kms_objects is False)
    return replace(rule, **changed)
