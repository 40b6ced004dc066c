"""Tables of alert rules, channels, alerts, measured values and messages."""

from django.db import models

from rs3gw.alerts.core.decisions import AlertState
from rs3gw.conditions.core.condition import Severity

NAME_CHARS_MAX = 63
ABOUT_CHARS_MAX = 120


class AlertRule(models.Model):
    """A rule that somebody created or changed. Unchanged built-in rules have no row."""

    name = models.CharField(max_length=NAME_CHARS_MAX, unique=True)
    title = models.CharField(max_length=120)
    measure = models.CharField(max_length=32)
    threshold = models.FloatField(default=0.0)
    clears_at = models.FloatField(default=0.0)
    for_seconds = models.FloatField(default=300.0)
    severity = models.CharField(max_length=8, choices=[(str(s), str(s)) for s in Severity])
    repeat_seconds = models.FloatField(default=86_400.0)
    is_enabled = models.BooleanField(default=True)
    muted_until = models.FloatField(default=0.0)
    channels = models.JSONField(default=list, blank=True)
    changed_by = models.CharField(max_length=150, blank=True, default="")

    class Meta:
        ordering = ["name"]

    def __str__(self) -> str:
        return self.name


class ChannelKind(models.TextChoices):
    WEBHOOK = "webhook", "Webhook"
    MAIL = "mail", "Mail"


class AlertChannel(models.Model):
    """A webhook or mail addresses that are notified.

    `place` is what may be shown: the host of a webhook, or the mail addresses. The whole URL of a
    webhook is often a secret, so it is sealed together with the signing secret.
    """

    name = models.CharField(max_length=NAME_CHARS_MAX, unique=True)
    kind = models.CharField(max_length=7, choices=ChannelKind.choices)
    place = models.TextField()
    sealed = models.TextField(blank=True, default="")
    is_enabled = models.BooleanField(default=True)
    changed_by = models.CharField(max_length=150, blank=True, default="")

    class Meta:
        ordering = ["name"]

    def __str__(self) -> str:
        return self.name


class AlertStanding(models.Model):
    """An alert that fires or fired on a node of the region; times are seconds since 1970."""

    rule = models.CharField(max_length=NAME_CHARS_MAX)
    node = models.CharField(max_length=63, blank=True)
    about = models.CharField(max_length=ABOUT_CHARS_MAX, blank=True)
    value = models.FloatField(default=0.0)
    since = models.FloatField()
    told_at = models.FloatField(default=0.0)
    ended_at = models.FloatField(default=0.0)

    class Meta:
        constraints = [
            models.UniqueConstraint(fields=["rule", "node", "about"], name="alerts_one_standing"),
        ]

    def __str__(self) -> str:
        return f"{self.rule} {self.node} {self.about}".strip()

    def to_alert_state(self) -> AlertState:
        return AlertState(**{name: getattr(self, name) for name in AlertState.__dataclass_fields__})


class Reading(models.Model):
    """A measured value, and the time span in which it did not change."""

    measure = models.CharField(max_length=32)
    about = models.CharField(max_length=ABOUT_CHARS_MAX, blank=True)
    value = models.FloatField()
    since = models.FloatField()
    until = models.FloatField()
    is_current = models.BooleanField(default=True)

    class Meta:
        indexes = [
            models.Index(fields=["measure", "until"], name="alerts_reading_past"),
            models.Index(
                fields=["measure"], condition=models.Q(is_current=True), name="alerts_reading_now"
            ),
            models.Index(fields=["until"], name="alerts_reading_old"),
        ]

    def __str__(self) -> str:
        return f"{self.measure} {self.about}: {self.value:g}"


class MessageState(models.TextChoices):
    WAITING = "waiting", "Waiting"
    SENT = "sent", "Sent"
    GIVEN_UP = "given_up", "Given up"


class AlertMessage(models.Model):
    """A message to a channel. `message_id` prevents duplicates."""

    message_id = models.CharField(max_length=32, unique=True)
    channel = models.CharField(max_length=NAME_CHARS_MAX)
    document = models.JSONField()
    state = models.CharField(
        max_length=8, choices=MessageState.choices, default=MessageState.WAITING
    )
    attempts = models.PositiveIntegerField(default=0)
    next_attempt_at = models.FloatField(default=0.0)
    last_error = models.TextField(blank=True, default="")
    created_at = models.FloatField()
    settled_at = models.FloatField(default=0.0)

    class Meta:
        indexes = [models.Index(fields=["state", "channel"], name="alerts_message_state")]

    def __str__(self) -> str:
        return f"{self.message_id} to {self.channel}"
