"""Which rules PutBucketReplication saves and removes."""

import hashlib
import re
from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass, replace

from replication.core.rules import Rule
from replication.regions.core.rewriting import check_rule
from rs3gw.s3.core.errors import S3Error
from rs3gw.s3.replication_rules.core.conversion import documents_of, merged, options_of
from rs3gw.s3.replication_rules.core.documents import DocumentRule

RULE_NAME_CHARS_MAX = 63
_PLAIN_ID = re.compile(r"[A-Za-z0-9._-]+")
_BUCKET_CHARS_KEPT = 40
_HASH_CHARS = 16


@dataclass(frozen=True, slots=True, kw_only=True)
class Plan:
    """What PutBucketReplication changes.

    Attributes:
        removes: Names of rules to delete first; rules with a new destination are created again.
        documents: The document of each remaining rule, by rule name.
    """

    saves: tuple[Rule, ...]
    removes: tuple[str, ...]
    documents: Mapping[str, DocumentRule]


def plan_put(
    bucket: str,
    documents: Sequence[DocumentRule],
    *,
    rules: Sequence[Rule],
    stored: Mapping[str, DocumentRule],
    regions: Collection[str],
) -> Plan:
    """Return how to make a bucket's rules those of a document.

    Args:
        stored: The documents that clients last put, by rule name.
        regions: Names of the known remote regions.

    Raises:
        S3Error: InvalidRequest: a destination is ambiguous, or two rules contradict each other.
    """
    before = {
        doc.rule_id: (rule, doc)
        for rule, doc in zip(rules, documents_of(rules, stored), strict=True)
    }
    wanted: dict[str, Rule] = {}
    put: dict[str, DocumentRule] = {}
    for document in documents:
        former = before.get(document.rule_id)
        rule = _new_rule(bucket, document, regions) if former is None else former[0]
        region = _region(document, None if former is None else rule, regions)
        if former is not None:
            rule = merged(rule, former[1], document)
        if document.bucket != rule.target_bucket:
            rule = replace(rule, destination_bucket=document.bucket)
        wanted[rule.name] = replace(rule, region=region)
        put[rule.name] = document
    _check_priorities(wanted, put, rules)
    _check_rules(wanted.values())
    known = {rule.name: rule for rule in rules}
    saves = tuple(rule for name, rule in wanted.items() if known.get(name) != rule)
    moved = {rule.name for rule in saves if _changes_bucket(rule, known.get(rule.name))}
    return Plan(
        saves=saves,
        removes=tuple(sorted((known.keys() - wanted.keys()) | moved)),
        documents=put,
    )


def rule_name(bucket: str, rule_id: str) -> str:
    """Return the name of a new rule; every node computes the same one.

    IDs are unique in a bucket, names in the region, and no bucket's name has a colon.
    """
    name = f"{bucket}:{rule_id}"
    if _PLAIN_ID.fullmatch(rule_id) and len(name) <= RULE_NAME_CHARS_MAX:
        return name
    digest = hashlib.sha256(name.encode("utf-8", "replace")).hexdigest()
    return f"{bucket[:_BUCKET_CHARS_KEPT]}:{digest[:_HASH_CHARS]}"


def _new_rule(bucket: str, document: DocumentRule, regions: Collection[str]) -> Rule:
    """Return a new rule; like S3, it does not replicate deletes of single versions."""
    return Rule(
        name=rule_name(bucket, document.rule_id),
        bucket=bucket,
        region=_region(document, None, regions),
        version_deletes=False,
        **options_of(document),
    )


def _region(document: DocumentRule, former: Rule | None, regions: Collection[str]) -> str:
    known = ", ".join(sorted(regions)) or "none"
    if document.region:
        if document.region in regions:
            return document.region
        raise S3Error(
            "InvalidRequest",
            f"The region {document.region} of the destination is not known here. Known: {known}.",
        )
    if former is not None and former.target_bucket == document.bucket:
        return former.region
    if len(regions) == 1:
        return next(iter(regions))
    raise S3Error(
        "InvalidRequest",
        "Name the region in the ARN of the destination, as in "
        f"arn:aws:s3:REGION::{document.bucket}. Known: {known}.",
    )


def _changes_bucket(rule: Rule, former: Rule | None) -> bool:
    """Return whether a rule gets another destination bucket.

    It must be deleted first: only one rule to a region may lead to a bucket.
    """
    return former is not None and former.target_bucket != rule.target_bucket


def _check_rules(rules: Collection[Rule]) -> None:
    first_by_region: dict[str, Rule] = {}
    for rule in rules:
        first = first_by_region.setdefault(rule.region, rule)
        try:
            check_rule(rule, [first])
        except ValueError as error:
            raise S3Error("InvalidRequest", f"Invalid rule: {error}.") from None


def _check_priorities(
    wanted: Mapping[str, Rule], put: Mapping[str, DocumentRule], rules: Sequence[Rule]
) -> None:
    """Refuse equal priorities for one destination, except those that were equal before."""
    former = {rule.name: rule.priority for rule in rules}
    taken: dict[tuple[str, str, int], bool] = {}
    for name, rule in wanted.items():
        if put[name].filter is None:
            continue
        place = (rule.region, rule.target_bucket, rule.priority)
        is_unchanged = former.get(name) == rule.priority
        if place in taken and not (is_unchanged and taken[place]):
            raise S3Error("InvalidRequest", f"Found duplicate priority {rule.priority}.")
        taken[place] = is_unchanged
