"""Replication rules: which objects of a bucket go to which region, and how."""

import secrets
from dataclasses import fields
from typing import TYPE_CHECKING, Any

from django.db import models
from django.db.models import Exists, OuterRef, Q
from django.db.models.expressions import RawSQL

from replication.core.rule_options import options_from_json
from replication.core.rule_past import RulePast
from replication.core.rules import Rule
from replication.models.log import Lane
from replication.models.regions import ReplicationRegion
from replication.models.rule_columns import option_columns
from rs3gw.common import database
from rs3gw.storage.models import Bucket

ADDED_RULE_VERSIONS = 2**31
_NOTE_ADDED_RULE = (
    "UPDATE replication_replicationregion "
    "SET rules_version = rules_version - rules_version %% %s + %s"
)


def _invalidate_rule_index() -> None:
    """Make each process read the rules again; see `replication.log.status.rule_index`."""
    ReplicationRegion.objects.update(rules_version=secrets.randbits(63))


def _extend_rule_index() -> None:
    """Make each process read the rules that were added; the version keeps its upper bits."""
    database.execute(
        _NOTE_ADDED_RULE, (ADDED_RULE_VERSIONS, secrets.randbelow(ADDED_RULE_VERSIONS))
    )


class RuleQuerySet(models.QuerySet["BucketReplicationConfig"]):
    """Notes the changes that bypass `save` and `delete` of a single rule."""

    def update(self, **fields: Any) -> int:
        if count := super().update(**fields):
            _invalidate_rule_index()
        return count

    def delete(self) -> tuple[int, dict[str, int]]:
        deleted = super().delete()
        if deleted[0]:
            _invalidate_rule_index()
        return deleted

    def bulk_create(self, *args: Any, **options: Any) -> list[Any]:
        created = super().bulk_create(*args, **options)
        _invalidate_rule_index()
        return created


class RulesInEffect(models.Manager["BucketReplicationConfig"]):
    """All rules but those whose bucket's name has passed to another account.

    Use it wherever a bucket's name leads to rules, or a rule to the bucket of that name.
    """

    def get_queryset(self) -> models.QuerySet[BucketReplicationConfig]:
        # SQLite uses the partial index of names only if the states are literals, as in the index.
        is_served = RawSQL("state IN ('live', 'delete_conflict')", (), models.BooleanField())
        served = Bucket.objects.filter(is_served, name=OuterRef("bucket"))
        of_another = served.exclude(owner=OuterRef("owner"))
        return RuleQuerySet(self.model).filter(Q(owner="") | ~Exists(of_another))


class BucketReplicationConfig(models.Model):
    """A replication rule; `replication.core.rules.Rule` explains its fields."""

    name = models.CharField(max_length=63, unique=True)
    bucket = models.CharField(max_length=63, db_index=True, help_text="Name of a bucket here.")
    owner = models.CharField(
        max_length=80,
        blank=True,
        default="",
        db_default="",
        editable=False,
        help_text="The account whose bucket it was made for; empty until there is such a bucket.",
    )
    region = models.ForeignKey(
        ReplicationRegion, on_delete=models.PROTECT, verbose_name="destination region"
    )
    # Add one model field for each option in `replication.core.rule_options`. In a class body,
    # updating `locals()` has the same effect as writing `name = field` for each of them.
    locals().update(option_columns())
    is_mirror = models.BooleanField(
        "part of a mirror",
        default=False,
        db_default=False,
        editable=False,
        help_text="A mirror keeps this rule; it cannot be deleted or narrowed.",
    )
    home = models.CharField(
        "shared by",
        max_length=63,
        blank=True,
        default="",
        editable=False,
        help_text="The paired region in which it was made; empty for this one.",
    )
    saved_in = models.CharField(max_length=63, blank=True, default="", editable=False)
    since_hlc = models.BigIntegerField(default=0, editable=False)
    revision = models.BigIntegerField(default=0, editable=False)
    selects_since_ms = models.BigIntegerField(default=0, editable=False)
    places_since_ms = models.BigIntegerField(default=0, db_default=0, editable=False)
    past = models.JSONField(default=dict, db_default={}, editable=False)

    objects = RuleQuerySet.as_manager()
    in_effect = RulesInEffect()

    class Meta:
        verbose_name = "replication rule"
        ordering = ["bucket", "-priority", "name"]
        indexes = [
            models.Index(fields=["selects_since_ms"], name="replication_rule_selects"),
            models.Index(fields=["places_since_ms"], name="replication_rule_places"),
            models.Index(fields=["destination_bucket", "bucket"], name="replication_rule_target"),
            models.Index(fields=["home"], name="replication_rule_home"),
        ]

    if TYPE_CHECKING:
        # mypy does not see the fields of the options. `to_rule()` returns them with their types.
        def __getattr__(self, name: str) -> Any: ...

    def __str__(self) -> str:
        return self.name

    def save(self, *args: Any, **options: Any) -> None:
        is_added = self.pk is None
        super().save(*args, **options)
        if is_added:
            _extend_rule_index()
        else:
            _invalidate_rule_index()

    def delete(self, *args: Any, **options: Any) -> tuple[int, dict[str, int]]:
        deleted = super().delete(*args, **options)
        _invalidate_rule_index()
        return deleted

    def to_rule(self) -> Rule:
        values = {field.name: getattr(self, field.name) for field in fields(Rule)}
        values.update(options_from_json(values), region=self.region.name)
        values["past"] = RulePast.from_json(self.past)
        return Rule(**values)


class RulePause(models.Model):
    """The position of a lane when a rule was paused; its log is kept from there.

    `is_outgrown` says that more waited than may be kept. Then the log is not kept any more, and the
    rule's objects are compared when it is resumed.
    """

    rule = models.ForeignKey(
        BucketReplicationConfig, on_delete=models.CASCADE, related_name="pauses"
    )
    lane = models.ForeignKey(Lane, on_delete=models.CASCADE, related_name="pauses")
    position = models.BigIntegerField()
    is_outgrown = models.BooleanField(default=False)
    created_at = models.DateTimeField()

    class Meta:
        constraints = [
            models.UniqueConstraint(fields=["rule", "lane"], name="replication_one_pause_a_lane"),
        ]

    def __str__(self) -> str:
        return f"{self.rule_id} from {self.position}"
