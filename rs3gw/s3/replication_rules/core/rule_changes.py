"""Which rules PutBucketReplication saves and removes."""

import hashlib
import re
from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass, replace

from replication.core.rule_options import is_made_through_s3
from replication.core.rules import Rule
from replication.regions.transforms.core.event_rewriting import check_rule
from rs3gw.s3.core.errors import S3Error
from rs3gw.s3.replication_rules.core.conversion import (
    merge_document,
    options_from_document,
    rules_to_documents,
)
from rs3gw.s3.replication_rules.core.replication_xml import DocumentRule

RULE_NAME_CHARS_MAX = 63
_PLAIN_ID = re.compile(r"[A-Za-z0-9._-]+")
_BUCKET_CHARS_KEPT = 40
_HASH_CHARS = 16


@dataclass(frozen=True, slots=True, kw_only=True)
class Destinations:
    """The regions that a caller may name.

    Attributes:
        refusal: The error for a caller who needs a grant and names another one; "" for root.
    """

    regions: Collection[str]
    refusal: str = ""


@dataclass(frozen=True, slots=True, kw_only=True)
class Plan:
    """What PutBucketReplication changes.

    Attributes:
        sending: The saved rules that need permission: all but those that are only turned off.
        removes: Names of rules to delete first; rules with a new destination are created again.
        documents: The document of each remaining rule, by rule name.
    """

    saves: tuple[Rule, ...]
    sending: tuple[Rule, ...]
    removes: tuple[str, ...]
    documents: Mapping[str, DocumentRule]


def plan_put(
    bucket: str,
    documents: Sequence[DocumentRule],
    *,
    rules: Sequence[Rule],
    stored: Mapping[str, DocumentRule],
    destinations: Destinations,
    taken: Collection[str] = (),
) -> Plan:
    """Return how to make a bucket's rules those of a document.

    Args:
        stored: The documents that clients last put, by rule name.
        taken: Names of rules of other buckets, such as an earlier one with this bucket's name.

    Raises:
        S3Error: InvalidRequest: a destination is ambiguous, or two rules contradict each other.
            AccessDenied: a new or changed rule leads to a region that the caller may not name.
    """
    before = {
        doc.rule_id: (rule, doc)
        for rule, doc in zip(rules, rules_to_documents(rules, stored), strict=True)
    }
    used = {*taken, *(rule.name for rule in rules)}
    wanted: dict[str, Rule] = {}
    put: dict[str, DocumentRule] = {}
    for document in documents:
        new_name = rule_name(bucket, document.rule_id, used)
        rule = _rule_from_document(
            bucket, new_name, document, before.get(document.rule_id), destinations
        )
        used.add(rule.name)
        wanted[rule.name] = rule
        put[rule.name] = document
    _check_priorities(wanted, put, rules)
    _check_rules(wanted.values())
    known = {rule.name: rule for rule in rules}
    saves = tuple(rule for name, rule in wanted.items() if known.get(name) != rule)
    sending = tuple(rule for rule in saves if not _is_turned_off(rule, known.get(rule.name)))
    for rule in sending:
        _require_allowed_region(rule.region, destinations)
    moved = {
        rule.name for rule in saves if _must_be_deleted_first(rule, known.get(rule.name), saves)
    }
    return Plan(
        saves=saves,
        sending=sending,
        removes=tuple(sorted((known.keys() - wanted.keys()) | moved)),
        documents=put,
    )


def rule_name(bucket: str, rule_id: str, taken: Collection[str] = ()) -> str:
    """Return the name of a new rule; every node computes the same one.

    IDs are unique in a bucket, names in the region, and no bucket's name has a colon.
    """
    name = f"{bucket}:{rule_id}"
    if _PLAIN_ID.fullmatch(rule_id) and len(name) <= RULE_NAME_CHARS_MAX and name not in taken:
        return name
    while True:
        digest = hashlib.sha256(name.encode("utf-8", "replace")).hexdigest()
        name = f"{bucket[:_BUCKET_CHARS_KEPT]}:{digest[:_HASH_CHARS]}"
        if name not in taken:
            return name


def _rule_from_document(
    bucket: str,
    new_name: str,
    document: DocumentRule,
    before: tuple[Rule, DocumentRule] | None,
    destinations: Destinations,
) -> Rule:
    """Return the rule for a document; `before` is the rule with its ID, and how that was shown."""
    region = _resolve_region(document, before[0] if before else None, destinations)
    if before is None or _retargets_admin_rule(before[0], region, document, destinations):
        # Like S3, it does not replicate deletes of single versions.
        rule = Rule(
            name=new_name,
            bucket=bucket,
            region=region,
            version_deletes=False,
            **options_from_document(document),
        )
    else:
        rule = replace(merge_document(*before, document), region=region)
    is_same = document.bucket == rule.target_bucket
    return rule if is_same else replace(rule, destination_bucket=document.bucket)


def _retargets_admin_rule(
    former: Rule, region: str, document: DocumentRule, destinations: Destinations
) -> bool:
    """Return whether an account names another destination for a rule that an admin made.

    The options that the admin chose, such as read-through, must not follow to that destination.
    """
    is_moved = (former.region, former.target_bucket) != (region, document.bucket)
    return is_moved and bool(destinations.refusal) and not is_made_through_s3(former.name)


def _resolve_region(document: DocumentRule, former: Rule | None, destinations: Destinations) -> str:
    is_kept = former is not None and former.target_bucket == document.bucket
    if former is not None and is_kept and document.region in ("", former.region):
        return former.region
    if document.region:
        _require_allowed_region(document.region, destinations)
        return document.region
    if len(destinations.regions) == 1:
        return next(iter(destinations.regions))
    if destinations.refusal and not destinations.regions:
        raise S3Error("AccessDenied", destinations.refusal)
    raise S3Error(
        "InvalidRequest",
        "Name the region in the ARN of the destination, as in "
        f"arn:aws:s3:REGION::{document.bucket}. Known: {_format_regions(destinations)}.",
    )


def _require_allowed_region(region: str, destinations: Destinations) -> None:
    if region in destinations.regions:
        return
    if destinations.refusal:
        raise S3Error("AccessDenied", destinations.refusal)
    raise S3Error(
        "InvalidRequest",
        f"The region {region} of the destination is not known here. "
        f"Known: {_format_regions(destinations)}.",
    )


def _format_regions(destinations: Destinations) -> str:
    return ", ".join(sorted(destinations.regions)) or "none"


def _is_turned_off(rule: Rule, former: Rule | None) -> bool:
    return former is not None and rule == replace(former, is_enabled=False)


def _must_be_deleted_first(rule: Rule, former: Rule | None, saves: Sequence[Rule]) -> bool:
    """Return whether a rule's former destination is in the way of the saved rules.

    All rules to a region must lead to the same bucket, at every step.
    """
    return former is not None and (
        former.target_bucket != rule.target_bucket
        or any(
            other.region == former.region and other.target_bucket != former.target_bucket
            for other in saves
        )
    )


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
