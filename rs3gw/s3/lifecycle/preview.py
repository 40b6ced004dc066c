"""What lifecycle rules would delete if they ran now."""

from collections.abc import Sequence
from dataclasses import dataclass, field

from django.conf import settings

from rs3gw.common import clock
from rs3gw.s3.lifecycle.core.rules import DeletionKind, LifecycleRule
from rs3gw.s3.lifecycle.versions import versions_for
from rs3gw.storage.models import Bucket

VERSIONS_MAX = 25_000
KEYS_NAMED_MAX = 10


@dataclass(slots=True)
class Preview:
    """What lifecycle rules would delete now."""

    objects: int = 0
    older_versions: int = 0
    size_bytes: int = 0
    keys: list[str] = field(default_factory=list)
    examined: int = 0
    is_complete: bool = True


def preview(bucket: Bucket, rules: Sequence[LifecycleRule]) -> Preview:
    due, now = Preview(), clock.utcnow()
    rules = [rule for rule in rules if rule.is_enabled]
    if not rules:
        return due
    for group in versions_for(bucket, rules, now):
        if due.examined >= VERSIONS_MAX:
            due.is_complete = False
            break
        due.examined += len(group.entries)
        deletions = group.deletions(rules, now, settings.RS3GW_LIFECYCLE_DAY_SECONDS)
        sizes = {e.version_id: e.size_bytes for e in group.entries if not e.is_delete_marker}
        for deletion in deletions:
            due.objects += deletion.kind == DeletionKind.EXPIRE_CURRENT
            due.older_versions += deletion.kind != DeletionKind.EXPIRE_CURRENT
            due.size_bytes += sizes.get(deletion.version_id, 0)
        if deletions and group.key not in due.keys and len(due.keys) < KEYS_NAMED_MAX:
            due.keys.append(group.key)
    return due
