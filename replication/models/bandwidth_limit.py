"""Bandwidth limits for traffic to other regions, as operators set them."""

from django.db import models

from replication.core.bandwidth_schedule import Limit, parse_schedule


class LimitScope(models.TextChoices):
    NODE = "node", "To all regions"
    REGION = "region", "To one region"
    BUCKET = "bucket", "Objects of one bucket"
    RULE = "rule", "A rule: lifted here, set in the rule"


_TITLES: dict[str, str] = {
    LimitScope.NODE: "To all regions",
    LimitScope.REGION: "To the region {}",
    LimitScope.BUCKET: "Objects of the bucket {}",
    LimitScope.RULE: "The rule {}",
}


class BandwidthLimit(models.Model):
    """A bandwidth limit; the limit to all regions has no `name`."""

    scope = models.CharField("holds for", max_length=6, choices=LimitScope.choices)
    name = models.CharField(
        max_length=63, blank=True, default="", help_text="Of the region or bucket."
    )
    bytes_per_second = models.PositiveBigIntegerField(
        "limit", default=0, help_text="Bytes per second; 0 for no limit."
    )
    schedule = models.JSONField(
        default=list, blank=True, help_text="Other limits at certain hours, in UTC."
    )
    per_node = models.BooleanField(
        "for each node",
        default=False,
        db_default=False,
        help_text="Each node may send as much as the limit. Otherwise the nodes share it.",
    )
    lifted_until = models.DateTimeField(null=True, blank=True, editable=False)
    changed_by = models.CharField(max_length=150, blank=True, default="", editable=False)

    class Meta:
        verbose_name = "bandwidth limit"
        ordering = ["scope", "name"]
        constraints = [
            models.UniqueConstraint(fields=["scope", "name"], name="replication_one_limit"),
        ]

    def __str__(self) -> str:
        return f"{self.scope} {self.name}".rstrip()

    @property
    def key(self) -> str:
        """The limit's name on every node, `scope/name`."""
        return f"{self.scope}/{self.name}"

    @property
    def title(self) -> str:
        """What people call the limit, such as `To the region eu-west-1`."""
        return _TITLES[self.scope].format(self.name)

    def to_limit(self) -> Limit:
        return Limit(
            bytes_per_second=self.bytes_per_second,
            schedule=parse_schedule(self.schedule),
            lifted_until=self.lifted_until.timestamp() if self.lifted_until else 0.0,
            per_node=self.per_node,
        )
