"""Tables of notification targets and of this node's copy of their queues."""

from typing import Any

from django.conf import settings
from django.db import models

from rs3gw.notifications.core.target_settings import DEFAULTS, EVERY_ACCOUNT, S3

SECRET_PURPOSE = "notification-target"  # noqa: S105  (names what is sealed)


class NotificationTarget(models.Model):
    """A webhook or broker that buckets can send events to."""

    name = models.CharField(max_length=63, unique=True)
    endpoint = models.TextField()
    topic = models.TextField()
    exchange = models.TextField()
    sealed_secret = models.TextField()
    sealed_token = models.TextField(default="", db_default="")
    message_format = models.CharField(max_length=16, default=S3, db_default=S3)
    accounts = models.JSONField()
    is_enabled = models.BooleanField()
    retention_days = models.PositiveIntegerField()
    queue_limit = models.PositiveIntegerField()
    # The rest is not replicated. Times are seconds since 1970.
    sending_until = models.FloatField(default=0.0)
    next_attempt_at = models.FloatField(default=0.0)
    failures = models.PositiveIntegerField(default=0)
    error = models.TextField(default="")
    dropped = models.BigIntegerField(default=0)
    dropped_at = models.FloatField(default=0.0)
    recovered = models.BigIntegerField(default=0, db_default=0)
    sent_early = models.BigIntegerField(default=0, db_default=0)

    class Meta:
        ordering = ["name"]

    def __str__(self) -> str:
        return self.name

    @property
    def arn(self) -> str:
        return f"arn:aws:sqs:{settings.RS3GW_REGION}::{self.name}"

    def allows(self, account: str) -> bool:
        return account in self.accounts or EVERY_ACCOUNT in self.accounts

    def to_fields(self) -> dict[str, Any]:
        return {name: getattr(self, name) for name in DEFAULTS}


class Stream(models.Model):
    """The notifications that one writer has numbered for a target, and which of them are done.

    Only the writer's node has `last_number` and `last_hlc`. The row outlives its target, so that a
    new target of the same name repeats no number.
    """

    target = models.CharField(max_length=63)
    name = models.CharField(max_length=32)
    last_number = models.BigIntegerField(default=0)
    last_hlc = models.BigIntegerField(default=0)
    done = models.JSONField(null=True)

    class Meta:
        constraints = [
            models.UniqueConstraint(fields=["target", "name"], name="notifications_one_stream")
        ]

    def __str__(self) -> str:
        return f"{self.name} to {self.target}"


class Notification(models.Model):
    """An event that waits for a target. `hlc` is its place in the queue."""

    target = models.CharField(max_length=63)
    hlc = models.BigIntegerField()
    stream = models.CharField(max_length=32)
    number = models.BigIntegerField()
    rule_id = models.TextField()
    facts = models.TextField()

    class Meta:
        constraints = [
            models.UniqueConstraint(
                fields=["target", "stream", "number"], name="notifications_one_number"
            )
        ]
        indexes = [models.Index(fields=["target", "hlc"], name="notifications_order")]

    def __str__(self) -> str:
        return f"{self.stream}.{self.number} to {self.target}"


class LogScan(models.Model):
    """A part of this node's log that was written before a rule or a target arrived here.

    Attributes:
        bucket: The incarnation of the bucket whose rules arrived, or "".
        target: The name of the target that arrived, or "".
        since_hlc: When the rule or the target was saved.
        after_id, last_id: The rows of the log that are still to be read.
    """

    bucket = models.TextField()
    target = models.TextField(default="", db_default="")
    since_hlc = models.BigIntegerField()
    after_id = models.BigIntegerField(default=0)
    last_id = models.BigIntegerField()

    def __str__(self) -> str:
        return f"rows {self.after_id + 1} to {self.last_id}"
