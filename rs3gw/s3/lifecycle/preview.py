"""What lifecycle rules would delete if they ran now."""

import os
from collections.abc import Sequence
from dataclasses import dataclass, field

from django.conf import settings

from rs3gw.common import clock
from rs3gw.s3.lifecycle.core.rules import ActKind, LifecycleRule, decide_key
from rs3gw.s3.lifecycle.versions import parts_of
from rs3gw.storage import listing
from rs3gw.storage.models import Bucket

VERSIONS_MAX = 25_000
KEYS_NAMED_MAX = 10


@dataclass(slots=True)
class Preview:
    """Current `objects` and `older_versions` that are due, among the `examined` versions."""

    objects: int = 0
    older_versions: int = 0
    size_bytes: int = 0
    keys: list[str] = field(default_factory=list)
    examined: int = 0
    is_complete: bool = True


def preview(bucket: Bucket, rules: Sequence[LifecycleRule]) -> Preview:
    found, now = Preview(), clock.utcnow()
    prefixes = [rule.chosen_by().prefix or "" for rule in rules if rule.is_enabled]
    if not prefixes:
        return found
    for part in parts_of(listing.all_versions(bucket, os.path.commonprefix(prefixes)), now=now):
        if found.examined >= VERSIONS_MAX:
            found.is_complete = False
            break
        found.examined += len(part.entries)
        key = part.entries[0].key
        acts = decide_key(
            rules,
            key,
            part.facts,
            now=now,
            day_seconds=settings.RS3GW_LIFECYCLE_DAY_SECONDS,
            newer_noncurrent=part.newer_noncurrent,
            is_whole=part.is_first and part.is_last,
        )
        sizes = {e.version_id: e.size_bytes for e in part.entries if not e.is_delete_marker}
        for act in acts:
            found.objects += act.kind == ActKind.EXPIRE_CURRENT
            found.older_versions += act.kind != ActKind.EXPIRE_CURRENT
            found.size_bytes += sizes.get(act.version_id, 0)
        if acts and key not in found.keys and len(found.keys) < KEYS_NAMED_MAX:
            found.keys.append(key)
    return found
