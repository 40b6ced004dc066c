"""Keeps the owner in each rule's row: the account whose bucket the rule was made for.

The register records the account and a time. It has no account if the rule was made before its
bucket, and neither if it was saved before 1901a5e7. So the owner also depends on the buckets and
accounts that this node knows, and is computed again when they change.
"""

from dataclasses import dataclass

from django.apps.registry import Apps
from django.db.models import QuerySet

from replication.log import bucket_owners, bucket_state
from replication.log.core.owner_periods import account_name
from replication.models import BucketReplicationConfig
from replication.regions.agreed import definitions
from replication.regions.core.definition_values import RuleValue
from rs3gw.common import database
from rs3gw.storage.models import Bucket

_HAS_RULES = "SELECT 1 FROM replication_bucketreplicationconfig WHERE bucket = %s"


@dataclass(frozen=True, slots=True)
class OwnerBinding:
    """When a rule was given its bucket, and the account that owned it; "" if unknown."""

    account: str
    since_ms: int


def binding_from_register(name: str, home: str, value: RuleValue) -> OwnerBinding:
    """Return the binding in a value of a rule's register."""
    if "owner_since_ms" not in value:
        value = _last_revision_with_binding(name, home, value) or value
    since_ms = value.get("owner_since_ms") or value.get("places_since_ms")
    return OwnerBinding(value.get("owner", ""), since_ms or value.get("created_ms", 0))


def _last_revision_with_binding(name: str, home: str, value: RuleValue) -> RuleValue | None:
    """Return the revision that a node from before 1901a5e7 saved again without its binding."""
    kind, register = definitions.rule_register(name, home)
    for one in reversed(kind.history(register, value__has_key="owner_since_ms")):
        earlier: RuleValue | None = one.value
        if earlier and all(earlier.get(f) == value.get(f) for f in ("bucket", "created_ms")):
            return earlier
    return None


def owner_from_register(name: str, home: str, value: RuleValue) -> str:
    """Return the owner of a rule, given a value of its register; "" until it has a bucket."""
    binding = binding_from_register(name, home, value)
    return bucket_owners.owner_at(value["bucket"], binding.since_ms, binding.account)


def binding_to_save(
    stored: BucketReplicationConfig | None, bucket: str, now_ms: int
) -> OwnerBinding:
    """Return the binding of a rule that is saved; only another bucket gives it a new one."""
    if stored is None or stored.bucket != bucket:
        return OwnerBinding(bucket_owners.current_owner(bucket) or "", now_ms)
    value = definitions.read_rule(stored.name, stored.home)
    binding = (
        binding_from_register(stored.name, stored.home, value) if value else OwnerBinding("", 0)
    )
    return OwnerBinding(binding.account or account_name(stored.owner), binding.since_ms)


def recompute_owners(rules: QuerySet[BucketReplicationConfig]) -> None:
    """Recompute the owners of these rules."""
    for name, home, stored_owner in rules.values_list("name", "home", "owner"):
        value = definitions.read_rule(name, home)
        if value is not None and (owner := owner_from_register(name, home, value)) != stored_owner:
            BucketReplicationConfig.objects.filter(name=name).update(owner=owner)


def on_bucket_saved(instance: Bucket, **_: object) -> None:
    """Recompute the owners of a bucket's rules after its creation or deletion."""
    name = bucket_state.base_name(instance)
    if database.fetch_one(_HAS_RULES, (name,)):
        recompute_owners(BucketReplicationConfig.objects.filter(bucket=name))


def on_account_saved(account: str) -> None:
    """Keep the rules of an earlier account of this name from passing to the new one."""
    recompute_owners(BucketReplicationConfig.objects.filter(owner=account))


def after_migration(apps: Apps | None = None, **_: object) -> None:
    """Give the rules that were stored before 1901a5e7 their owners."""
    if apps is not None and _has_all_fields(apps):
        recompute_owners(BucketReplicationConfig.objects.all())


def _has_all_fields(apps: Apps) -> bool:
    """Return whether the tables are those of this release: `migrate` may stop at earlier ones."""
    for model in (BucketReplicationConfig, Bucket):
        try:
            migrated = apps.get_model(model._meta.label)
        except LookupError:
            return False
        if len(migrated._meta.fields) < len(model._meta.fields):
            return False
    return True
