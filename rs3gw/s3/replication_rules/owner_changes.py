"""An owner's change of one rule, made as the PutBucketReplication that their key would send."""

import io
from collections.abc import Mapping, Sequence
from dataclasses import replace
from typing import Any

from replication.core.rules import Rule
from replication.models import BucketReplicationConfig
from rs3gw.people.core.roles import TeamRole
from rs3gw.people.members import NotForMember
from rs3gw.s3 import member_access
from rs3gw.s3.core.errors import S3Error
from rs3gw.s3.replication_rules import operations
from rs3gw.s3.replication_rules.core import conversion
from rs3gw.s3.replication_rules.core.replication_xml import replication_xml
from rs3gw.s3.request import S3Request
from rs3gw.storage.models import Bucket

# What S3's document can say.
FIELDS = (
    *("region", "destination_bucket", "filter", "priority", "is_enabled", "delete_markers"),
    *("replica_changes", "storage_class", "rpo_seconds"),
)
# What PutBucketReplication always does.
_FIXED = {"copies_existing": True, "left": "keep", "leave_mirror": False}


def save(user: Any, fields: Mapping[str, Any], stored: BucketReplicationConfig | None) -> str:
    """Add or change a rule, and return its name. A new one is called `BUCKET:NAME`."""
    bucket, others = _bucket_and_other_rules(
        user, stored.bucket if stored else fields["bucket"], stored
    )
    former = stored.to_rule() if stored else _new_rule(bucket, fields["name"], others)
    _refuse_other_fields(fields if stored else {**fields, "name": former.name}, former)
    wanted = replace(former, **{name: fields[name] for name in FIELDS if name in fields})
    said = conversion.options_from_document(conversion.to_document(wanted))
    if wanted.filter not in (former.filter, said["filter"]):
        raise NotForMember("Members can filter by one prefix, and then by tags. Ask an admin.")
    rule_id = _put(user, bucket, [*others, wanted])[-1]
    documents = operations.stored_documents(bucket)[1]
    return next((name for name, one in documents.items() if one.rule_id == rule_id), wanted.name)


def delete(user: Any, stored: BucketReplicationConfig) -> None:
    bucket, others = _bucket_and_other_rules(user, stored.bucket, stored)
    if others:
        _put(user, bucket, others)
    else:
        operations.delete_replication(_request(user, bucket, "DeleteBucketReplication"))
        member_access.current_actor().log(bucket, "DeleteBucketReplication")


def _bucket_and_other_rules(
    user: Any, name: str, stored: BucketReplicationConfig | None
) -> tuple[Bucket, list[Rule]]:
    member_access.require_role(user, name, TeamRole.OWNER)
    if stored and stored.is_mirror:
        raise NotForMember("This rule belongs to the mirror of the whole site. Ask an admin.")
    others = [
        one for one in operations.visible_rules(name) if not stored or one.name != stored.name
    ]
    return member_access.get_bucket(user, name), others


def _new_rule(bucket: Bucket, name: str, others: Sequence[Rule]) -> Rule:
    rule_id = name.removeprefix(f"{bucket.name}:")
    documents = conversion.rules_to_documents(others, operations.stored_documents(bucket)[1])
    if rule_id in {"", *(one.rule_id for one in documents), *(one.name for one in others)}:
        raise S3Error("InvalidRequest", f"Choose a name that no rule of {bucket.name} has.")
    priority = max((one.priority for one in others), default=0) + 1
    return Rule(
        name=rule_id, bucket=bucket.name, region="", priority=priority, version_deletes=False
    )


def _refuse_other_fields(fields: Mapping[str, Any], former: Rule) -> None:
    for name, given in fields.items():
        value = tuple(given) if isinstance(given, list) else given
        if name not in FIELDS and value not in (None, getattr(former, name, _FIXED.get(name))):
            raise NotForMember(f"Members cannot change {name}, only {', '.join(FIELDS)}.")


def _put(user: Any, bucket: Bucket, rules: Sequence[Rule]) -> list[str]:
    """Make these the rules of a bucket, and return their IDs in S3."""
    role, stored = operations.stored_documents(bucket)
    documents = conversion.rules_to_documents(rules, stored)
    body = replication_xml(role, documents)
    operations.put_replication(_request(user, bucket, "PutBucketReplication", body))
    member_access.current_actor().log(bucket, "PutBucketReplication")
    return [one.rule_id for one in documents]


def _request(user: Any, bucket: Bucket, operation: str, body: bytes = b"") -> S3Request:
    headers, environ = {"content-length": str(len(body))}, {"wsgi.input": io.BytesIO(body)}
    request = S3Request("PUT" if body else "DELETE", f"/{bucket.name}", "", headers, environ)
    member_access.current_actor().sign(request, operation, user.get_username())
    return request
