"""GetBucketReplication, PutBucketReplication and DeleteBucketReplication.

They work on the same rules as the admin.
"""

import json
import secrets
from collections.abc import Mapping, Sequence

from django.http import HttpResponse

from replication.core.rules import OnDeselect, Rule, sort_by_priority
from replication.log.status import selectors
from replication.models import BucketReplicationConfig, ReplicationRegion
from replication.regions.core.mirror_rule_checks import is_made_by_mirror
from replication.regions.grants import endpoint_buckets
from replication.regions.rules import rule_writes
from replication.regions.rules.destination_checks import key_warnings
from replication.regions.rules.rule_draft import LOCAL_NODE_VARIABLE, S3Call
from replication.regions.tracing.key_trace import unversioned_regions
from rs3gw.s3 import bucket_settings
from rs3gw.s3.buckets.setting_writes import delete_setting, put_setting
from rs3gw.s3.core.errors import S3Error
from rs3gw.s3.replication_rules import destination_rights
from rs3gw.s3.replication_rules.core.command_line import options_missing_in_s3, put_command
from rs3gw.s3.replication_rules.core.conversion import rules_to_documents
from rs3gw.s3.replication_rules.core.replication_xml import (
    DocumentRule,
    from_json,
    parse_replication,
    replication_xml,
    to_json,
)
from rs3gw.s3.replication_rules.core.rule_changes import Plan, plan_put
from rs3gw.s3.request import S3Request
from rs3gw.s3.request_body import read_document
from rs3gw.s3.response import S3Response, xml_response
from rs3gw.storage import selectors as storage
from rs3gw.storage.models import Bucket

# It stores the Role, and the document that a client last put for each rule.
SETTING = "replication"
# Clients expect a Role, which has no effect here.
DEFAULT_ROLE = "arn:aws:iam::000000000000:role/rs3gw"
ID_BYTES = 16
WARNING_HEADER = "x-rs3gw-warning"


def stored_documents(bucket: Bucket) -> tuple[str, Mapping[str, DocumentRule]]:
    """Return the Role that a client put for a bucket, and its documents by rule name."""
    text = bucket_settings.for_bucket(bucket).texts.get(SETTING)
    if text is None:
        return DEFAULT_ROLE, {}
    setting = json.loads(text)
    return str(setting["role"]), from_json(setting["rules"])


def visible_rules(bucket_name: str) -> list[Rule]:
    """Return a bucket's rules without those that a mirror made, which S3 cannot change."""
    return [rule for rule in selectors.bucket_rules(bucket_name) if not is_made_by_mirror(rule)]


def aws_command_of(rule: Rule) -> S3Call:
    """Return the AWS command that adds this rule to those of its bucket."""
    bucket = storage.find_bucket(rule.bucket)
    role, stored = (DEFAULT_ROLE, {}) if bucket is None else stored_documents(bucket)
    others = [other for other in visible_rules(rule.bucket) if other.name != rule.name]
    text = put_command(
        rule.bucket,
        role,
        rules_to_documents(sort_by_priority([*others, rule]), stored),
        node=LOCAL_NODE_VARIABLE,
    )
    return S3Call(text=text, unsaid=options_missing_in_s3(rule))


def get_replication(request: S3Request) -> HttpResponse:
    """Return every rule of the bucket, also those that were made in the admin."""
    bucket = request.bucket
    rules = visible_rules(bucket.name)
    if not rules:
        raise S3Error(
            "ReplicationConfigurationNotFoundError", "The replication configuration was not found"
        )
    role, stored = stored_documents(bucket)
    return xml_response(replication_xml(role, rules_to_documents(rules, stored)))


def put_replication(request: S3Request) -> HttpResponse:
    """Replace all rules of the bucket by those of the document."""
    bucket = request.bucket
    role, documents = parse_replication(
        read_document(request), new_id=lambda: secrets.token_hex(ID_BYTES)
    )
    if bucket.versioning != "Enabled":
        raise S3Error(
            "InvalidRequest",
            "Versioning must be 'Enabled' on the bucket to apply a replication configuration",
        )
    rules = visible_rules(bucket.name)
    plan = plan_put(
        bucket.name,
        documents,
        rules=rules,
        stored=stored_documents(bucket)[1],
        destinations=destination_rights.allowed_destinations(request),
        taken=_names_of_other_rules(bucket, rules),
    )
    regions = ReplicationRegion.objects.in_bulk(field_name="name")
    # All checks come first, so that a refused document changes no rule.
    destination_rights.check_caller(request, plan.sending)
    _check_rules(plan, regions)
    consent = destination_rights.check_destination_consent(request, plan.sending)
    unchecked = sorted({*consent.unasked, *_check_versioning(plan)})
    for rule in plan.saves:
        rule_writes.negotiate_with_region(rule, regions[rule.region])
    author = request.caller.access_key_id
    endpoint_buckets.claim_if_still_free(bucket.owner, consent.claiming, author=author)
    claiming = endpoint_buckets.rules_without_claim(bucket.owner, rules)
    endpoint_buckets.claim_buckets(bucket.owner, claiming, author=author)
    _apply_plan(plan, regions, author=author)
    text = json.dumps({"role": role, "rules": to_json(plan.documents)})
    response = put_setting(request, SETTING, text)
    warnings = sorted({text for rule in plan.saves for text in key_warnings(rule)})
    if unchecked:
        warnings.append(
            f"{', '.join(unchecked)} did not answer, so this node cannot check the destination's "
            "versioning."
        )
    if warnings:
        response[WARNING_HEADER] = " ".join(warnings)
    return response


def _names_of_other_rules(bucket: Bucket, own: Sequence[Rule]) -> set[str]:
    """Return the names that a new rule of a bucket might get, but that other rules have."""
    similar = BucketReplicationConfig.objects.filter(name__startswith=bucket.name[:3])
    return set(similar.values_list("name", flat=True)) - {rule.name for rule in own}


def _check_rules(plan: Plan, regions: Mapping[str, ReplicationRegion]) -> None:
    """Refuse what the admin and REST would refuse too."""
    replaced = {*plan.removes, *(rule.name for rule in plan.saves)}
    for rule in plan.saves:
        rule_writes.validate_rule(
            name=rule.name,
            bucket=rule.bucket,
            region=regions[rule.region],
            replaced=replaced,
            **rule.options(),
        )


def _check_versioning(plan: Plan) -> list[str]:
    """Refuse destinations without versioning; return the unreachable regions."""
    unversioned, unreachable = unversioned_regions([rule for rule in plan.saves if rule.is_enabled])
    if unversioned:
        names = ", ".join(unversioned)
        message = f"Destination bucket must have versioning enabled. It is off in {names}."
        raise S3Error("InvalidRequest", message)
    return unreachable


def _apply_plan(plan: Plan, regions: Mapping[str, ReplicationRegion], *, author: str) -> None:
    """Save and delete rules on every node."""
    for row in BucketReplicationConfig.objects.filter(name__in=plan.removes, is_mirror=False):
        rule_writes.delete_rule(rule=row, author=author)
    for rule in plan.saves:
        rule_writes.save_rule(
            name=rule.name,
            bucket=rule.bucket,
            region=regions[rule.region],
            # S3's API has no parameter for this.
            left=OnDeselect.KEEP,
            sends_offer=False,
            author=author,
            **rule.options(),
        )


def delete_replication(request: S3Request) -> HttpResponse:
    """Delete every rule of the bucket, also those from the admin, but not a mirror's."""
    bucket, author = request.bucket, request.caller.access_key_id
    claiming = endpoint_buckets.rules_without_claim(
        bucket.owner, selectors.bucket_rules(bucket.name)
    )
    endpoint_buckets.claim_buckets(bucket.owner, claiming, author=author)
    for row in BucketReplicationConfig.in_effect.filter(bucket=bucket.name, is_mirror=False):
        rule_writes.delete_rule(rule=row, author=author)
    if SETTING in bucket_settings.for_bucket(bucket).texts:
        return delete_setting(SETTING)(request)
    return S3Response(status=204)
