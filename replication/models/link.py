"""The circuit breakers of links to other nodes and regions, shared by all processes of a node."""

from django.db import models

from replication.models.log import DestinationKind


class LinkTraffic(models.TextChoices):
    """What is sent over a link: events of lanes, or writes that wait for a confirmation."""

    DATA = "data", "Copying"
    CONTROL = "control", "Confirming writes"


class LinkState(models.TextChoices):
    CLOSED = "closed", "Sending"
    OPEN = "open", "Not sending"
    HALF_OPEN = "half_open", "Being probed"


class PeerLink(models.Model):
    """The circuit breaker of one destination and one kind of traffic.

    It is written only if its state changes. `revision` grows with each change, so that two
    processes never both get the one probe.
    """

    kind = models.CharField(max_length=6, choices=DestinationKind.choices)
    destination = models.CharField(max_length=63)
    traffic = models.CharField(max_length=7, choices=LinkTraffic.choices)
    state = models.CharField(max_length=9, choices=LinkState.choices, default=LinkState.CLOSED)
    since = models.DateTimeField(null=True, blank=True)
    openings = models.PositiveIntegerField(default=0)
    probe_at = models.DateTimeField(null=True, blank=True)
    probed_at = models.DateTimeField(null=True, blank=True)
    cause = models.CharField(max_length=16, blank=True, default="")
    has_wrong_clock = models.BooleanField(default=False, db_default=False)
    reason = models.TextField(blank=True, default="")
    force = models.CharField(max_length=9, choices=LinkState.choices, blank=True, default="")
    force_until = models.DateTimeField(null=True, blank=True)
    force_by = models.CharField(max_length=150, blank=True, default="")
    revision = models.BigIntegerField(default=0)

    class Meta:
        verbose_name = "peer link"
        ordering = ["kind", "destination", "traffic"]
        constraints = [
            models.UniqueConstraint(
                fields=["kind", "destination", "traffic"], name="replication_one_link"
            ),
        ]

    def __str__(self) -> str:
        return f"{self.destination}, {self.get_traffic_display().lower()}"


class LinkCanary(models.Model):
    """The last canary to a destination: a small body that is written there and read back."""

    kind = models.CharField(max_length=6, choices=DestinationKind.choices)
    destination = models.CharField(max_length=63)
    sent_at = models.DateTimeField()
    took_seconds = models.FloatField(default=0.0)
    round_trip_ms = models.FloatField(null=True, blank=True)
    error = models.TextField(blank=True, default="")

    class Meta:
        verbose_name_plural = "link canaries"
        constraints = [
            models.UniqueConstraint(fields=["kind", "destination"], name="replication_one_canary"),
        ]

    def __str__(self) -> str:
        return f"{self.destination}: {self.error or 'came back'}"
