"""Samples of this node's links for charts: each minute of a day, each quarter hour of a month."""

from django.db import models

from replication.core.link_figures import LinkStats
from replication.models.log import DestinationKind


class Span(models.TextChoices):
    MINUTE = "minute", "A minute"
    QUARTER = "quarter", "A quarter of an hour"


class Sample(models.Model):
    """The `replication.core.link_figures.LinkStats` of a span of time that began `at`."""

    span = models.CharField(max_length=7, choices=Span.choices)
    at = models.DateTimeField()
    p50_seconds = models.FloatField(null=True)
    p95_seconds = models.FloatField(null=True)
    oldest_seconds = models.FloatField(default=0.0)
    waiting = models.BigIntegerField(default=0)
    waiting_bytes = models.BigIntegerField(default=0)
    rate_bytes_per_second = models.FloatField(default=0.0)
    parked = models.BigIntegerField(default=0)

    class Meta:
        abstract = True

    def to_figures(self) -> LinkStats:
        return LinkStats(**{name: getattr(self, name) for name in LinkStats.__dataclass_fields__})


class LinkSample(Sample):
    kind = models.CharField(max_length=6, choices=DestinationKind.choices)
    destination = models.CharField(max_length=63)

    class Meta:
        constraints = [
            # In this order, the index also finds old samples.
            models.UniqueConstraint(
                fields=["span", "at", "kind", "destination"], name="replication_link_sample"
            ),
        ]

    def __str__(self) -> str:
        return f"{self.destination}, {self.at:%Y-%m-%d %H:%M}"


class NodeSample(Sample):
    """All links of the region combined, as this node knew them, and the open conflicts.

    `late` lists the rules whose changes had waited longer than their target: name, target in
    seconds, and since when they waited, in milliseconds.

    Minutes in which no link had traffic or a backlog get no rows. `quiet_until` is the last of
    those that followed this minute.
    """

    conflicts = models.BigIntegerField(default=0)
    late = models.JSONField(default=list, blank=True)
    quiet_until = models.DateTimeField(null=True, blank=True, db_default=None)

    class Meta:
        constraints = [
            models.UniqueConstraint(fields=["span", "at"], name="replication_node_sample"),
        ]

    def __str__(self) -> str:
        return f"{self.at:%Y-%m-%d %H:%M}"
