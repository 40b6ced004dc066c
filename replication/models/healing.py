"""Missing, damaged and misplaced bodies."""

from django.db import models


class ItemKind(models.TextChoices):
    FETCH = "fetch", "To be fetched"
    CHECK = "check", "To be read and compared with its hash"


class HealingItem(models.Model):
    """A body that this node should keep and lacks, or that may be damaged.

    `live_copies` is the number of nodes that had it when this was noted; those with the fewest come
    first.
    """

    sha256 = models.CharField("SHA-256", max_length=64, unique=True)
    size_bytes = models.BigIntegerField()
    kind = models.CharField(max_length=5, choices=ItemKind.choices)
    live_copies = models.PositiveSmallIntegerField(default=0)
    attempts = models.PositiveIntegerField(default=0)
    next_attempt_at = models.DateTimeField()
    last_error = models.TextField(blank=True, default="")
    created_at = models.DateTimeField()

    class Meta:
        verbose_name = "body to be healed"
        verbose_name_plural = "bodies to be healed"
        ordering = ["live_copies", "id"]
        indexes = [
            models.Index(
                fields=["kind", "attempts", "live_copies", "id"], name="replication_healing_due"
            ),
        ]

    def __str__(self) -> str:
        return self.sha256


class DropMark(models.Model):
    """Marks a body that this node is about to drop, and no longer reports to have."""

    sha256 = models.CharField(primary_key=True, max_length=64)
    marked_at = models.DateTimeField()

    def __str__(self) -> str:
        return self.sha256


class DamagedBody(models.Model):
    """A damaged body or index entry, which was set aside.

    `path` is absolute on a disk, else relative to the data directory.
    `repaired_at` is when a good copy replaced it; it
    stays empty if nothing needs the body. An index entry has no hash but its row id in `entry_row`,
    and its bucket and key in `entry`; its row stays until it is replaced.
    """

    sha256 = models.CharField("SHA-256", max_length=64, db_index=True, blank=True, default="")
    entry_row = models.BigIntegerField(null=True, db_index=True, editable=False)
    entry = models.TextField("index entry", blank=True, default="", db_default="")
    path = models.CharField("set aside as", max_length=255)
    size_bytes = models.BigIntegerField(default=0)
    reason = models.CharField(max_length=255)
    is_needed = models.BooleanField("needed", default=True)
    found_at = models.DateTimeField()
    repaired_at = models.DateTimeField(null=True, blank=True)

    class Meta:
        verbose_name_plural = "damaged bodies"
        ordering = ["-id"]

    def __str__(self) -> str:
        return self.sha256 or self.entry


class HealingCount(models.Model):
    """How many bodies and bytes were fetched, sent, dropped, read, or found damaged so far."""

    name = models.CharField(primary_key=True, max_length=16)
    bodies = models.BigIntegerField(default=0)
    size_bytes = models.BigIntegerField(default=0)

    def __str__(self) -> str:
        return self.name
