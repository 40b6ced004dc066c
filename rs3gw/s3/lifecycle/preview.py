"""A dry run of lifecycle rules: counts the deletes, transitions and aborts that are due."""

from collections.abc import Collection, Sequence
from dataclasses import dataclass, field, replace

from django.conf import settings

from replication.log.writes import multipart_uploads
from replication.models import StorageClass
from rs3gw.bodies.body_reads import is_inline
from rs3gw.common import clock
from rs3gw.s3.imported_objects import is_exact_import_open
from rs3gw.s3.lifecycle.core.expiry_decisions import (
    Deletion,
    DeletionKind,
    LifecycleRule,
    RuleSet,
    rules_transitioning_to,
    should_abort_upload,
)
from rs3gw.s3.lifecycle.version_groups import (
    PAGE_ROWS,
    VersionGroup,
    can_transition,
    is_remote_storage_class,
    lifecycle_rules,
    scan_version_groups,
    transitioned_classes,
)
from rs3gw.s3.member_access import current_actor
from rs3gw.storage import past_versions
from rs3gw.storage.models import Bucket

VERSIONS_MAX = 10_000
KEYS_NAMED_MAX = 10


@dataclass(slots=True)
class Preview:
    """What lifecycle rules would do now."""

    objects: int = 0
    older_versions: int = 0
    size_bytes: int = 0
    protected_versions: int = 0
    moved_versions: int = 0
    moved_bytes: int = 0
    relabelled_versions: int = 0
    aborted_uploads: int = 0
    keys: list[str] = field(default_factory=list)
    examined: int = 0
    is_complete: bool = True
    is_postponed: bool = False


def preview(bucket: Bucket, rules: Sequence[LifecycleRule]) -> Preview:
    enabled = RuleSet(rule for rule in rules if rule.is_enabled)
    return _DryRun(bucket, enabled).run() if enabled else Preview()


class _DryRun:
    """Counts the decisions that `LifecycleScan` and the transition job would make."""

    def __init__(self, bucket: Bucket, rules: RuleSet) -> None:
        self._bucket, self._rules, self._saved_rules = bucket, rules, lifecycle_rules(bucket)
        self._now, self._day_seconds = clock.utcnow(), settings.RS3GW_LIFECYCLE_DAY_SECONDS
        self._targets = {t.name: t for t in StorageClass.objects.filter(brings_back=False)}
        self._moving = rules_transitioning_to(rules, self._targets)
        self._due = Preview()

    def run(self) -> Preview:
        due, bucket = self._due, self._bucket
        due.is_postponed = bool(bucket.writes_held_for) or is_exact_import_open(bucket.name)
        for group in scan_version_groups(bucket, self._rules, self._now):
            if due.examined >= VERSIONS_MAX:
                due.is_complete = False
                break
            due.examined += len(group.entries)
            deleted = self._count_deletions(group)
            changes_class = self._rules.has_transitions and self._count_transitions(group, deleted)
            if deleted or changes_class:
                self._name(group.key)
        if any(rule.abort_days is not None for rule in self._rules):
            self._count_uploads()
        due.keys = current_actor().listed_keys(bucket, due.keys)
        return due

    def _name(self, key: str) -> None:
        if key not in self._due.keys and len(self._due.keys) < KEYS_NAMED_MAX:
            self._due.keys.append(key)

    def _count_deletions(self, group: VersionGroup) -> set[str]:
        """Return the ids of the versions that would be deleted."""
        due, deleted = self._due, set()
        locked = {facts.version_id for facts in group.facts if facts.is_locked}
        if locked:
            # The rules pass over locked versions; the preview says how many those are.
            group = replace(group, facts=[replace(one, is_locked=False) for one in group.facts])
        sizes = {e.version_id: e.size_bytes for e in group.entries if not e.is_delete_marker}
        deletions = group.deletions(self._rules, self._now, self._day_seconds)
        in_history = self._kept_by_history(group.key, deletions)
        for deletion in deletions:
            version_id = deletion.version_id
            if deletion.kind == DeletionKind.EXPIRE_CURRENT:
                due.objects += 1
            elif version_id in locked or version_id in in_history:
                due.protected_versions += 1
                continue
            else:
                due.older_versions += 1
            due.size_bytes += sizes.get(version_id, 0)
            deleted.add(version_id)
        return deleted

    def _kept_by_history(self, key: str, deletions: Sequence[Deletion]) -> Collection[str]:
        if not self._bucket.history:
            return ()
        permanent = [one.version_id for one in deletions if one.kind != DeletionKind.EXPIRE_CURRENT]
        return past_versions.protected_version_ids(self._bucket, key, permanent)

    def _count_transitions(self, group: VersionGroup, deleted: Collection[str]) -> bool:
        """Return whether any version that is not `deleted` would get another class."""
        due, is_changed = self._due, False
        for (entry, target), (_, label), (_, saved_label) in zip(
            transitioned_classes(self._moving, group, self._now),
            transitioned_classes(self._rules, group, self._now),
            transitioned_classes(self._saved_rules, group, self._now),
            strict=True,
        ):
            if entry.version_id in deleted:
                continue
            # A label needs no run: readers see those of the saved rules already.
            is_new_label = label not in ("", saved_label or entry.headers.storage_class)
            if target and can_transition(entry, self._targets[target]):
                due.moved_versions += 1
                due.moved_bytes += entry.size_bytes
                is_changed = True
            elif is_new_label and (
                is_inline(entry.size_bytes) or not is_remote_storage_class(label)
            ):
                due.relabelled_versions += 1
                is_changed = True
        return is_changed

    def _count_uploads(self) -> None:
        """Count among one page of the region's uploads: a preview is made for each keystroke."""
        uploads = multipart_uploads.gather_uploads(
            self._bucket, prefix="", key_marker="", id_marker="", limit=PAGE_ROWS
        )
        self._due.is_complete &= len(uploads) <= PAGE_ROWS
        for upload in uploads[:PAGE_ROWS]:
            if should_abort_upload(
                self._rules,
                upload.key,
                upload.initiated_at,
                now=self._now,
                day_seconds=self._day_seconds,
            ):
                self._due.aborted_uploads += 1
                self._name(upload.key)
