"""Missing, damaged and misplaced bodies."""

from django.db import models

from rs3gw.storage.fields import KeyField


class ItemKind(models.TextChoices):
    FETCH = "fetch", "To be fetched or coded"
    CHECK = "check", "To be read and compared with its hash"
    STAT = "stat", "To be looked for on its disk"
    SEND = "send", "To be sent to the nodes that stay"
    MOVE = "move", "To be moved to another disk"
    WAIT = "wait", "To be fetched by other nodes"
    DROP = "drop", "Spare copy, to be deleted"
    DELETE = "delete", "Unused, to be deleted"
    FORGET = "forget", "Was on a failed disk, and is not needed"


def item_kinds() -> list[tuple[str, str]]:
    return ItemKind.choices


class HealingItem(models.Model):
    """An item of `rs3gw.bodies.body_queue`.

    Attributes:
        is_requested: Whether an error or a job has asked for it; else it follows from the count.
        disk: The disk whose worker carries it out; for a fetch, its source. It may be "".
        job: The `HealingJob` that shows and pauses it; 0 for none.
        live_copies: Those with the fewest come first. It is 0 for known damage.
        damaged_files: The names of the files that a check found damaged and left in place, because
            nothing can replace them. They do not count, but reads still use their intact blocks.
    """

    sha256 = models.CharField("SHA-256", max_length=64, unique=True)
    size_bytes = models.BigIntegerField()
    kind = models.CharField(max_length=6, choices=item_kinds)
    is_requested = models.BooleanField(default=True, db_default=True)
    disk = models.CharField(max_length=16, blank=True, default="", db_default="")
    job = models.BigIntegerField(default=0, db_default=0)
    live_copies = models.PositiveSmallIntegerField(default=0)
    attempts = models.PositiveIntegerField(default=0)
    next_attempt_at = models.DateTimeField()
    last_error = models.TextField(blank=True, default="")
    created_at = models.DateTimeField()
    # With a default in place of NULL, SQLite would copy the whole queue in an upgrade.
    damaged_files = models.TextField(null=True, editable=False)  # noqa: DJ001

    class Meta:
        verbose_name = "body to be healed"
        verbose_name_plural = "bodies to be healed"
        ordering = ["live_copies", "id"]
        indexes = [
            models.Index(
                fields=["kind", "disk", "job", "live_copies", "next_attempt_at"],
                name="replication_due_items",
            ),
            models.Index(fields=["kind", "attempts"], name="replication_lost_items"),
            models.Index(fields=["job", "attempts"], name="replication_items_of_job"),
        ]

    def __str__(self) -> str:
        return self.sha256


class DropMark(models.Model):
    """Marks a file that this node is about to drop, and confirms to nobody."""

    sha256 = models.CharField(primary_key=True, max_length=72)
    marked_at = models.DateTimeField()

    def __str__(self) -> str:
        return self.sha256


class CheckedCode(models.Model):
    """Records that a body's erasure-coded pieces were just verified, here or by another member.

    `k` is the number of pieces that restore the body. See `rs3gw.bodies.checked_codes`.
    """

    sha256 = models.CharField(primary_key=True, max_length=64)
    k = models.SmallIntegerField()
    checked_ms = models.BigIntegerField(db_index=True)

    class Meta:
        default_permissions = ()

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


class ReplacedObject(models.Model):
    """An object whose successor may lack its copies; see `replaced_objects`.

    Attributes:
        entry: Its index entry, as an event.
        tier: The storage class that has its bytes, or "".
        is_in_index: Whether it stayed as an earlier version. If not, `KeptBody` holds its bytes.
    """

    key = KeyField(db_index=True)
    bucket_incarnation = models.CharField(max_length=36)
    entry = models.JSONField()
    tier = models.TextField(blank=True)
    is_in_index = models.BooleanField()
    replaced_at = models.DateTimeField()

    class Meta:
        default_permissions = ()

    def __str__(self) -> str:
        return str(self.key)
