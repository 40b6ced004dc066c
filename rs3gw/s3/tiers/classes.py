"""Creates, changes and removes storage classes for all nodes, and reports what they cost."""

import secrets
from collections.abc import Mapping
from dataclasses import dataclass
from typing import TYPE_CHECKING, Any, NotRequired, TypedDict

from replication.log import registers
from replication.log.errors import ControlError
from replication.log.member_endpoints import QUICK_SECONDS
from replication.log.writes.register_writes import write_register
from replication.models import RegionKind, ReplicationRegion, StorageClass
from replication.regions.rules import reserved_destinations
from rs3gw.common import cache, clock, identity, json_codec
from rs3gw.common.logs import audit_trail
from rs3gw.common.slots import Slot
from rs3gw.people import current_login
from rs3gw.s3.tiers import class_reports, moved_versions, unknown_copies
from rs3gw.s3.tiers.core import endpoint_classes
from rs3gw.s3.tiers.errors import EndpointFailed, NoSuchStorageClass

if TYPE_CHECKING:
    from rs3gw.s3.tiers.store import EndpointStore

LOCATION_FIELDS = ("name", "endpoint", "bucket", "prefix")
FIELDS = (*LOCATION_FIELDS, "brings_back", "endpoint_class")
REMOVAL_TIMEOUT_SECONDS = 10.0
# The other region can remove an endpoint that it shares.
ENDPOINTS = ReplicationRegion.objects.filter(kind=RegionKind.S3, home="")


class ClassValue(TypedDict):
    name: str
    endpoint: str
    bucket: str
    prefix: str
    brings_back: bool
    endpoint_class: NotRequired[str]


def apply_register(name: str, value: ClassValue | None) -> None:
    uid = name.rpartition("/")[2]
    if value is None:
        StorageClass.objects.filter(uid=uid).delete()
        unknown_copies.forget(uid)
        moved_versions.delete_orphaned_tier_marks(uid)
    else:
        # Stored before 1901a5e7: no `endpoint_class`.
        fields = {field: value.get(field, "") for field in FIELDS}
        of_new_row = {**fields, "actor": identity.load().actor}
        StorageClass.objects.update_or_create(uid=uid, defaults=fields, create_defaults=of_new_row)
    cache.invalidate()


def open_store(tier: StorageClass) -> EndpointStore:
    # The client library takes seconds and 30 MiB: only nodes with a storage class load it.
    from rs3gw.s3.tiers.store import EndpointStore

    return EndpointStore(tier)


def get(name: str) -> StorageClass:
    tier = StorageClass.objects.filter(name=name).first()
    if tier is None:
        raise NoSuchStorageClass
    return tier


def pause_warnings(tier: StorageClass) -> list[str]:
    if not ENDPOINTS.filter(name=tier.endpoint, is_enabled=False).exists():
        return []
    return [f"No data moves to or from {tier} while its endpoint {tier.endpoint} is paused."]


def create(values: Mapping[str, Any], *, author: str) -> StorageClass:
    """Try the endpoint, and save a class whose `values` the model has validated."""
    # Objects that are moved there can be deleted there, whatever protects them here.
    current_login.require_own_person("create a storage class")
    tier = StorageClass(uid=secrets.token_hex(8), **values)
    if StorageClass.objects.filter(name=tier.name).exists():
        raise ControlError(f"There is a storage class {tier} already. Choose another name.")
    if not ENDPOINTS.filter(name=tier.endpoint).exists():
        raise ControlError(
            f"{tier.endpoint} is not an S3 endpoint of this region. Connect it first."
        )
    reserved_destinations.check_unused(tier.endpoint, tier.bucket)
    if why := class_reports.query_nodes(tier.uid).why_incomplete():
        raise ControlError(f"Every node must be able to read moved objects, but {why}.")
    _test_endpoint(tier)
    return _save(tier, author)


def change(
    tier: StorageClass,
    *,
    author: str,
    brings_back: bool | None = None,
    endpoint_class: str | None = None,
) -> StorageClass:
    """Change the given fields. Another `endpoint_class` is tried first, and moves no object."""
    # The caller's row may be old, or already hold the new values.
    tier = _reload(tier)
    if brings_back is not None:
        tier.brings_back = brings_back
    if endpoint_class is not None and endpoint_class != tier.endpoint_class:
        tier.endpoint_class = endpoint_class
        _test_endpoint(tier)
    return _save(tier, author)


def _reload(tier: StorageClass) -> StorageClass:
    try:
        return StorageClass.objects.get(uid=tier.uid)
    except StorageClass.DoesNotExist:
        raise NoSuchStorageClass from None


def _test_endpoint(tier: StorageClass) -> None:
    if why := endpoint_classes.why_unreadable(tier.endpoint_class):
        raise ControlError(why)
    try:
        open_store(tier).prepare()
    except EndpointFailed as error:
        purpose = f" with the class {tier.endpoint_class}" if tier.endpoint_class else ""
        raise ControlError(
            f"The bucket {tier.bucket} cannot be used{purpose}: {error.reason}"
        ) from None


def _save(tier: StorageClass, author: str) -> StorageClass:
    value = json_codec.decode(ClassValue, {name: getattr(tier, name) for name in FIELDS})
    write_register(CLASSES, f"{tier}/{tier.uid}", value, author=author)
    return StorageClass.objects.get(uid=tier.uid)


confirm_node: Slot[[], None] = Slot()


def confirm_restore(tier: StorageClass) -> None:
    """Let a node that was restored from a backup write and delete at the endpoint.

    The person says that the original is gone, which confirms the node too.
    """
    confirm_node()
    StorageClass.objects.filter(uid=tier.uid).update(actor=identity.load().actor, problem="")
    audit_trail.record_change(
        "storage class", tier.name, {"is_confirmed": False}, {"is_confirmed": True}
    )


def remove(tier: StorageClass, *, author: str) -> None:
    """Remove a class that holds nothing, after every node has stopped moving objects there."""
    try:
        is_used = moved_versions.is_storage_class_in_use(tier) or any(open_store(tier).page())
    except EndpointFailed as error:
        raise ControlError(f"{tier} may still hold objects: {error.reason}") from None
    if is_used:
        raise ControlError(
            f"{tier} still holds objects in {tier.bucket}/{tier.folder}. Bring them back, and "
            "remove the class when nothing is stored there."
        )
    if why := class_reports.query_nodes(tier.uid).why_incomplete():
        raise ControlError(f"Every node must agree to remove {tier}, but {why}.")
    change(tier, brings_back=True, author=author)
    deadline = clock.monotonic() + REMOVAL_TIMEOUT_SECONDS
    while clock.monotonic() < deadline:
        answers = class_reports.query_nodes(tier.uid, is_leaving=True)
        is_empty = all(one.get("is_empty") for one in answers.by_node.values())
        if is_empty and not answers.why_incomplete():
            write_register(CLASSES, f"{tier}/{tier.uid}", None, author=author)
            return
        clock.sleep(0.2)
    raise ControlError(f"{tier} accepts no more objects, but a node may still use it. Try again.")


@dataclass(frozen=True, slots=True, kw_only=True)
class Cost:
    """The bytes of a storage class, for the whole region."""

    stored_bytes: int
    moved_bytes: int
    read_bytes: int
    freed_bytes: int
    problems: list[str]


def cost(tier: StorageClass) -> Cost:
    answers = class_reports.query_nodes(tier.uid, seconds=QUICK_SECONDS)
    reports = [one for one in answers.by_node.values() if one]
    counts = [(one["counted_ms"], one["stored_bytes"]) for one in reports]
    problems = sorted({one["problem"] for one in reports} - {""})
    if why := answers.why_incomplete():
        problems.append(f"The numbers are incomplete: {why}.")
    return Cost(
        stored_bytes=max(counts, default=(0, 0))[1],
        problems=problems,
        **{name: sum(one[name] for one in reports) for name in class_reports.COUNTERS},
    )


CLASSES = registers.Kind("storage_class", ClassValue, apply=apply_register)
