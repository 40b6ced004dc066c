"""Registers: settings that every node may write."""

from django.db import models


class Register(models.Model):
    """The newest value of a setting, such as an access key or a bucket's policy.

    Its `Kind` decides between concurrent writes. A deleted register stays as a tombstone.
    Secrets in `value` are encrypted.
    """

    scope = models.CharField(max_length=96)
    name = models.CharField(max_length=255)
    value = models.JSONField(null=True)
    is_deleted = models.BooleanField(default=False)
    actor = models.BigIntegerField()
    seq = models.BigIntegerField()
    hlc = models.BigIntegerField()
    author = models.CharField(max_length=150, blank=True, default="")
    updated_at = models.DateTimeField()

    class Meta:
        constraints = [
            models.UniqueConstraint(fields=["scope", "name"], name="replication_one_register"),
        ]

    def __str__(self) -> str:
        return f"{self.scope}/{self.name}"


class RegisterRevision(models.Model):
    """A value that was written to a register, in the order in which it arrived here."""

    register = models.ForeignKey(Register, on_delete=models.CASCADE, related_name="revisions")
    value = models.JSONField(null=True)
    is_deleted = models.BooleanField(default=False)
    actor = models.BigIntegerField()
    seq = models.BigIntegerField()
    hlc = models.BigIntegerField()
    author = models.CharField(max_length=150, blank=True, default="")
    is_winner = models.BooleanField(default=True)
    created_at = models.DateTimeField()

    class Meta:
        ordering = ["-created_at", "-id"]

    def __str__(self) -> str:
        return f"{self.register_id} at {self.hlc}"
