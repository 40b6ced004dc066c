"""Models of the object store: buckets, index entries, conflicts and multipart uploads.

An `ObjectVersion` is an index entry; its bytes are an `InlineBody` row or a file named by its
hash. Several rows with one (bucket, key, version id) are siblings: concurrent writes of which
`is_latest` marks the one that readers see.
"""

from typing import Any

from django.db import models
from django.db.models import F, Q
from django.db.models.signals import post_delete, post_save
from django.dispatch import receiver

from rs3gw.common import cache
from rs3gw.storage.core.capabilities import Capabilities
from rs3gw.storage.core.copy_wanted import HERE, STAND_IN
from rs3gw.storage.core.quotas import HasQuota
from rs3gw.storage.fields import KeyField


class BucketState(models.TextChoices):
    LIVE = "live", "Live"
    DELETED = "deleted", "Deleted"
    DELETE_CONFLICT = "delete_conflict", "Deleted elsewhere while in use here"
    RENAMED = "renamed", "Hidden: another owner holds its name"
    INTERNAL = "internal", "Internal"


class BucketQuerySet(models.QuerySet["Bucket"]):
    """S3 requests cache their bucket, so each change of one invalidates the cache."""

    def update(self, **fields: Any) -> int:
        count = super().update(**fields)
        cache.invalidate()
        return count


class Bucket(HasQuota, models.Model):
    """One incarnation of a bucket name; creating the name again makes a new row.

    `incarnation` identifies it on every node. If two nodes create the same name at once, `alias_of`
    points to the one that stays. `settings_revision` grows with each change of a setting. `quota`
    is "" without a limit; see `rs3gw.storage.core.quotas`. `resolution` is the conflict strategy,
    "" for last write wins, and `resolution_in_force` the one that was applied to all conflicts.
    `writes_held_for` is the region that takes its writes instead of this one, or "".
    `mirror_reasons` says for each mirror why the bucket is part of it, or why not.
    `history` is "" if it is off; see `rs3gw.storage.core.version_at_time`.
    """

    name = KeyField(max_length=63)
    incarnation = models.UUIDField(unique=True)
    state = models.CharField(
        max_length=16, choices=BucketState.choices, default=BucketState.LIVE, editable=False
    )
    alias_of = models.ForeignKey(
        "self", null=True, blank=True, on_delete=models.SET_NULL, editable=False
    )
    owner = models.CharField(max_length=64, default="root")
    region = models.CharField(max_length=63, editable=False)
    versioning = models.CharField(max_length=9, blank=True, default="", editable=False)
    settings_revision = models.BigIntegerField(default=0, editable=False)
    quota = models.TextField(blank=True, default="", db_default="", editable=False)
    writes_held_for = models.TextField(blank=True, default="", db_default="", editable=False)
    mirror_reasons = models.TextField(blank=True, default="", db_default="", editable=False)
    resolution = models.TextField(blank=True, default="", editable=False)
    history = models.TextField(blank=True, default="", db_default="", editable=False)
    resolution_in_force = models.TextField(blank=True, default="", editable=False)
    notification = models.TextField(blank=True, default="", db_default="", editable=False)
    created_at = models.DateTimeField(editable=False)
    create_actor = models.BigIntegerField(editable=False)
    create_seq = models.BigIntegerField(editable=False)
    create_hlc = models.BigIntegerField(editable=False)
    delete_hlc = models.BigIntegerField(null=True, blank=True, editable=False)
    delete_context = models.JSONField(default=dict, blank=True, editable=False)

    objects = BucketQuerySet.as_manager()

    class Meta:
        ordering = ["name"]
        indexes = [models.Index(fields=["name"], name="storage_bucket_name")]
        constraints = [
            models.UniqueConstraint(
                fields=["name"],
                condition=Q(state__in=["live", "delete_conflict"]),
                name="storage_bucket_one_life_a_name",
            ),
        ]

    def __str__(self) -> str:
        return str(self.name)


@receiver([post_save, post_delete], sender=Bucket)
def _invalidate(**_: object) -> None:
    cache.invalidate()


class BucketUsage(models.Model):
    """What a bucket held when the worker last changed its `UsageSum`; see `rs3gw.storage.usage`.

    `local_version_count` versions were written in this region. `source_region` is another region
    whose writes the bucket had before any of those, or "".
    """

    bucket = models.OneToOneField(Bucket, on_delete=models.CASCADE, related_name="usage")
    object_count = models.BigIntegerField(default=0)
    version_count = models.BigIntegerField(default=0)
    size_bytes = models.BigIntegerField(default=0)
    measured_at = models.DateTimeField(null=True)
    local_version_count = models.BigIntegerField(default=0, db_default=0)
    source_region = models.TextField(blank=True, default="", db_default="")
    # Stored up to 0.3.0: the progress of a count. Processes of 0.6.0 still select these columns.
    next_key = KeyField(default="")
    counted_objects = models.BigIntegerField(default=0)
    counted_versions = models.BigIntegerField(default=0)
    counted_bytes = models.BigIntegerField(default=0)
    through_id = models.BigIntegerField(default=0)
    counted_to_id = models.BigIntegerField(default=0, db_default=0)
    counting_to_id = models.BigIntegerField(default=0, db_default=0)
    counted_origins = models.JSONField(null=True, blank=True)

    def __str__(self) -> str:
        return f"{self.bucket_id}: {self.object_count} objects"


class ObjectState(models.TextChoices):
    """Whether a version has bytes or records a delete.

    A tombstone is what is left of a version that was deleted, and is never listed. A marker is
    a version of its own, S3's delete marker, and can be deleted like any other.
    """

    LIVE = "live", "Live"
    TOMBSTONE = "tombstone", "Deleted"
    MARKER = "marker", "Delete marker"


class ObjectVersion(models.Model):
    """The index entry of one object version: everything but its bytes.

    `headers` holds S3's system metadata, the owner, the access control list and the locks.
    `settles` names the conflict that the write ended. `placing` says whether a rule has removed
    this copy. `listed_sum` and `entry_sum` are checksums of the row, see
    `rs3gw.storage.core.row_sums`: if you change a row by hand, set them to NULL.
    """

    bucket = models.ForeignKey(Bucket, on_delete=models.CASCADE, db_index=False)
    key = KeyField()
    version_id = models.CharField(max_length=64, default="null")
    is_latest = models.BooleanField(default=True)
    state = models.CharField(max_length=9, choices=ObjectState.choices, default=ObjectState.LIVE)
    actor = models.BigIntegerField()
    seq = models.BigIntegerField()
    hlc = models.BigIntegerField()
    context = models.JSONField(default=dict)
    etag = models.CharField(max_length=64, blank=True)
    sha256 = models.CharField("SHA-256", max_length=64, blank=True)
    size_bytes = models.BigIntegerField(default=0)
    content_type = models.TextField(blank=True)
    headers = models.JSONField(default=dict)
    metadata = models.JSONField(default=dict)
    tags = models.JSONField(default=dict)
    checksums = models.JSONField(default=dict)
    checksum_type = models.CharField(max_length=11, blank=True)
    parts = models.JSONField(default=list)
    last_modified = models.DateTimeField()
    origin_node = models.CharField(max_length=63, blank=True)
    origin_region = models.CharField(max_length=63, blank=True, default="")
    settles = models.JSONField(default=dict, blank=True)
    placing = models.BigIntegerField(default=HERE, db_default=HERE)
    listed_sum = models.BigIntegerField(null=True, editable=False)
    entry_sum = models.BigIntegerField(null=True, editable=False)

    class Meta:
        verbose_name = "object"
        constraints = [
            models.UniqueConstraint(fields=["actor", "seq"], name="storage_objectversion_dot"),
        ]
        indexes = [
            models.Index(fields=["bucket", "key", "version_id"], name="storage_ov_key"),
            models.Index(
                fields=["bucket", "key", "-hlc"],
                condition=~Q(state="tombstone"),
                name="storage_ov_versions",
            ),
            models.Index(
                fields=["bucket", "key"],
                condition=Q(is_latest=True, state="live"),
                name="storage_ov_listing",
            ),
            # Neither has an entry for an object that was written to a bucket without versions.
            models.Index(
                *("bucket", "key", F("placing") % 2, "state", "actor", "hlc", "seq"),
                condition=~Q(version_id="null") & Q(placing__lt=STAND_IN),
                name="storage_ov_writers",
            ),
            models.Index(
                fields=["bucket", "key"],
                condition=Q(placing__gte=STAND_IN),
                name="storage_ov_stand_ins",
            ),
            models.Index(fields=["sha256"], condition=~Q(sha256=""), name="storage_ov_sha256"),
            models.Index(
                fields=["hlc", "id"], condition=Q(state="tombstone"), name="storage_ov_tombstones"
            ),
            models.Index(
                fields=["bucket", "actor", "seq"],
                condition=Q(state="tombstone"),
                name="storage_ov_tombstone_dots",
            ),
        ]

    def __str__(self) -> str:
        return str(self.key)


class UsageChange(models.Model):
    """What writes have added to a group of a `UsageSum` since the worker's last run.

    It is declared after `ObjectVersion`, because a restore empties the tables in this order.
    """

    bucket_id = models.BigIntegerField()
    span = models.BigIntegerField()
    kind = models.IntegerField()
    writer = models.IntegerField()
    origin = models.TextField()
    versions = models.BigIntegerField()
    size_bytes = models.BigIntegerField()
    first_hlc = models.BigIntegerField()
    removals = models.BigIntegerField()

    class Meta:
        default_permissions = ()
        constraints = [
            models.UniqueConstraint(
                fields=["bucket_id", "span", "kind", "writer", "origin"],
                name="storage_one_usage_change",
            )
        ]

    def __str__(self) -> str:
        return f"{self.versions:+} in {self.bucket_id}"


class UsageSum(models.Model):
    """The `Tally` of a bucket's index rows in one span of ids, or in all, as JSON."""

    bucket = models.ForeignKey(
        Bucket, on_delete=models.CASCADE, related_name="sums", db_index=False, db_constraint=False
    )
    span = models.BigIntegerField(db_index=True)
    tally = models.TextField()

    class Meta:
        default_permissions = ()
        constraints = [
            models.UniqueConstraint(fields=["bucket", "span"], name="storage_one_usage_sum")
        ]

    def __str__(self) -> str:
        return f"span {self.span} of {self.bucket_id}"


class UsageState(models.Model):
    """The only row: the revision of all `UsageSum`, and the cursor of their recount.

    Attributes:
        is_filling: Some index rows are older than the triggers, and have not been counted.
        next_bucket: None until the pass has counted all spans.
        turn_rows: How much of its budget the last turn has used.
        ended_at: When the last pass ended.
    """

    revision = models.BigIntegerField(default=0)
    is_filling = models.BooleanField(default=False)
    next_span = models.BigIntegerField(default=0)
    next_bucket = models.BigIntegerField(null=True)
    turn_at = models.DateTimeField()
    turn_rows = models.BigIntegerField(default=0)
    ended_at = models.DateTimeField(null=True)

    class Meta:
        default_permissions = ()

    def __str__(self) -> str:
        return f"revision {self.revision}"

    @property
    def is_between_passes(self) -> bool:
        return not self.next_span and self.next_bucket is None


class VersionAttribute(models.Model):
    """The newest value of a version's mutable attribute, such as its tags.

    `actor` and `seq` are the dot of the version, so a value that arrives before its version
    waits for it here, and one for a version that was replaced does no harm. The write with the
    greatest (set_hlc, set_actor, set_seq) counts.
    """

    actor = models.BigIntegerField()
    seq = models.BigIntegerField()
    name = models.CharField(max_length=16)
    value = models.JSONField()
    set_actor = models.BigIntegerField()
    set_seq = models.BigIntegerField()
    set_hlc = models.BigIntegerField()

    class Meta:
        constraints = [
            models.UniqueConstraint(
                fields=["actor", "seq", "name"], name="storage_one_version_attribute"
            ),
        ]

    def __str__(self) -> str:
        return f"{self.name} of {self.actor}.{self.seq}"


class InlineBody(models.Model):
    """A small body, kept in the database under its hash: no file, no extra fsync."""

    sha256 = models.CharField(primary_key=True, max_length=64)
    data = models.BinaryField()
    touched_at = models.DateTimeField()

    class Meta:
        verbose_name = "small body"
        verbose_name_plural = "small bodies"

    def __str__(self) -> str:
        return self.sha256


class BodyLocation(models.Model):
    """Where the file of a body is: on a disk, in the data directory or at the S3 body store.

    `sha256` is the name of the file. That of a piece goes on after the hash.
    """

    sha256 = models.CharField(primary_key=True, max_length=72)
    disk = models.CharField(max_length=16)
    size_bytes = models.BigIntegerField()

    class Meta:
        indexes = [models.Index(fields=["disk", "sha256"], name="storage_bodies_of_disk")]

    def __str__(self) -> str:
        return f"{self.sha256} on {self.disk}"


class DiskTotal(models.Model):
    """A share of the sums over `BodyLocation`, for the hashes that begin with `digit`."""

    disk = models.CharField(max_length=16)
    digit = models.CharField(max_length=1)
    writer = models.IntegerField()
    bodies = models.BigIntegerField()
    size_bytes = models.BigIntegerField()
    changed_ms = models.BigIntegerField()

    class Meta:
        default_permissions = ()
        constraints = [
            models.UniqueConstraint(fields=["disk", "digit", "writer"], name="storage_one_total")
        ]

    def __str__(self) -> str:
        return f"{self.bodies} on {self.disk}"


class LocationFill(models.Model):
    """What is left to do until `BodyLocation` knows all files of a disk.

    Attributes:
        prefixes: The directories to compare with the table, separated by spaces.
        digits: Those of `DiskTotal` that must be counted.
        blind_until: The end of the last blind period that `prefixes` has taken into account.
        returned_ms: The time of the disk's last return that `prefixes` has taken into account.
    """

    disk = models.CharField(primary_key=True, max_length=16)
    prefixes = models.TextField(blank=True, default="")
    digits = models.CharField(max_length=16, blank=True, default="")
    blind_until = models.FloatField(default=0.0)
    returned_ms = models.BigIntegerField(default=0, db_default=0)

    class Meta:
        default_permissions = ()

    def __str__(self) -> str:
        return self.disk


class DiskStamp(models.Model):
    """The generation number that this index expects to find stamped on a disk.

    Another number shows that the disk is older or newer than the index; see `generations.Expected`.
    """

    disk = models.CharField(primary_key=True, max_length=16)
    written = models.BigIntegerField()
    issued = models.BigIntegerField()
    noticed = models.BigIntegerField()
    contents = models.TextField(blank=True)

    class Meta:
        default_permissions = ()

    def __str__(self) -> str:
        return self.disk


class PartReference(models.Model):
    """Keeps the collector from deleting the body of a part of a version."""

    version = models.ForeignKey(ObjectVersion, on_delete=models.CASCADE)
    sha256 = models.CharField(max_length=64, db_index=True)

    def __str__(self) -> str:
        return self.sha256


class KeptBody(models.Model):
    """Keeps a body for a `holder` outside the index, such as an object in quarantine."""

    sha256 = models.CharField(max_length=64, db_index=True)
    holder = models.CharField(max_length=64, db_index=True)

    def __str__(self) -> str:
        return f"{self.sha256} for {self.holder}"


class UnknownFile(models.Model):
    """A stored file that the index has never known; see `rs3gw.storage.disks.unknown_files`."""

    store = models.CharField(max_length=32)
    name = models.CharField(max_length=128)
    size_bytes = models.BigIntegerField()
    written_at = models.DateTimeField()
    may_be_interrupted = models.BooleanField(default=False)
    is_released = models.BooleanField(default=False)

    class Meta:
        default_permissions = ()
        constraints = [
            models.UniqueConstraint(fields=["store", "name"], name="storage_one_unknown_file")
        ]

    def __str__(self) -> str:
        return self.name


class ConflictState(models.TextChoices):
    """Who decided about a conflict."""

    OPEN = "open", "Waits for a person"
    AUTO = "auto", "Resolved by itself"
    RESOLVED = "resolved", "Resolved by a person"


class ConflictReason(models.TextChoices):
    """Why a conflict waits for a person under every strategy, even after its key has changed."""

    CONDITIONS = "conditions", "Conditional writes both succeeded"
    EXPIRY = "expiry", "An expiry missed a change of tags or locks"


class ConflictRecord(models.Model):
    """Concurrent writes of one key.

    While the conflict is active, the index holds all its values, and the bucket's strategy
    chooses the one that readers see. A write that has seen them all resolves it. `identity` is the
    same on every node.

    Attributes:
        rule: The bucket's strategy by which the winner was chosen, as text.
        winner_actor: With `winner_seq` the value that readers see, or saw.
        error: Why the strategy failed, so that the last write won.
        settled_order: (hlc, actor, seq) of the write that resolved it.
    """

    identity = models.CharField("conflict", max_length=32, unique=True)
    bucket = models.ForeignKey(Bucket, on_delete=models.CASCADE, db_index=False)
    key = KeyField()
    state = models.CharField(max_length=8, choices=ConflictState.choices)
    is_standing = models.BooleanField("stands", default=True)
    reason = models.CharField(
        max_length=16, choices=ConflictReason.choices, blank=True, default="", db_default=""
    )
    strategy = models.CharField(max_length=24)
    rule = models.TextField(blank=True, default="")
    winner_actor = models.BigIntegerField(default=0)
    winner_seq = models.BigIntegerField(default=0)
    error = models.TextField(blank=True, default="")
    detected_at = models.DateTimeField("written")
    settled_at = models.DateTimeField(null=True, blank=True)
    settled_by = models.CharField(max_length=150, blank=True, default="")
    settled_order = models.JSONField(default=list, blank=True)

    class Meta:
        verbose_name = "conflict"
        ordering = ["-id"]
        indexes = [
            models.Index(fields=["bucket", "key"], name="storage_conflict_key"),
            models.Index(
                fields=["settled_at"],
                condition=Q(is_standing=False),
                name="storage_conflict_settled",
            ),
            models.Index(fields=["detected_at"], condition=Q(state="open"), name="storage_cf_open"),
        ]

    def __str__(self) -> str:
        return str(self.key)


class ConflictValue(models.Model):
    """One of the writes of a conflict. `entry` is None until it has arrived on this node."""

    record = models.ForeignKey(ConflictRecord, on_delete=models.CASCADE, related_name="values")
    actor = models.BigIntegerField()
    seq = models.BigIntegerField()
    hlc = models.BigIntegerField()
    entry = models.JSONField(null=True)

    class Meta:
        ordering = ["hlc", "actor", "seq"]
        indexes = [models.Index(fields=["actor", "seq"], name="storage_conflict_dot")]

    def __str__(self) -> str:
        return f"{self.actor}.{self.seq}"


class ConflictCount(models.Model):
    """How many conflicts this node has detected and resolved, by strategy."""

    strategy = models.CharField(primary_key=True, max_length=24)
    detected = models.BigIntegerField(default=0)
    resolved = models.BigIntegerField(default=0)
    errors = models.BigIntegerField(default=0)

    def __str__(self) -> str:
        return self.strategy


class ClockShard(models.Model):
    """Sequence, log position and clock of one shard of the event log.

    Its row is updated in the transaction of each change, so numbers are gap-free and in commit
    order: a reader of the log that has seen n has seen everything before n. The row's lock also
    serialises the changes of one key.
    """

    shard = models.PositiveSmallIntegerField(primary_key=True)
    actor = models.BigIntegerField(unique=True)
    seq = models.BigIntegerField(default=0)
    position = models.BigIntegerField(default=0)
    hlc = models.BigIntegerField(default=0)

    def __str__(self) -> str:
        return f"shard {self.shard}"


class MultipartUpload(models.Model):
    """An unfinished upload. Every member gets its row and those of its parts.

    Attributes:
        sent_through: The ID of the last part that each member was sent, by its writer ID, and
            this node's incarnation when it last asked that member.
        sent_to: Names the set of members that were sent all parts; None after a change.
        ended_with: None while it is open. After its end, the rows only keep the bodies until the
            change with this dot has arrived, which names them too; [] if there is no such change.
    """

    upload_id = models.CharField(max_length=128, unique=True)
    bucket = models.ForeignKey(Bucket, on_delete=models.CASCADE)
    key = KeyField()
    owner = models.CharField(max_length=64, default="root")
    initiated_at = models.DateTimeField()
    headers = models.JSONField(default=dict)
    metadata = models.JSONField(default=dict)
    tags = models.JSONField(default=dict)
    checksum_algorithm = models.CharField(max_length=9, blank=True)
    checksum_type = models.CharField(max_length=11, blank=True)
    sent_through = models.JSONField(null=True, blank=True)
    sent_to = models.BigIntegerField(null=True, blank=True, db_index=True)
    ended_with = models.JSONField(null=True, blank=True)

    class Meta:
        indexes = [models.Index(fields=["bucket", "key"], name="storage_upload_key")]

    def __str__(self) -> str:
        return f"{self.key} ({self.upload_id})"


class UploadOutcome(models.TextChoices):
    COMPLETED = "completed", "Completed"
    ABORTED = "aborted", "Aborted"


class EndedUpload(models.Model):
    """The outcome of an upload, kept for a day.

    On any node, a repeated CompleteMultipartUpload gets the same response, and a late part is
    refused.

    Attributes:
        is_confirmed: Whether the object reached as many nodes as the write mode asks for.
        untold: Members that must still be notified of the outcome.
    """

    upload_id = models.CharField(max_length=128, unique=True)
    outcome = models.CharField(max_length=9, choices=UploadOutcome.choices)
    result = models.JSONField(default=dict)
    ended_at = models.DateTimeField()
    is_confirmed = models.BooleanField(default=True)
    untold = models.JSONField(default=list)

    def __str__(self) -> str:
        return f"{self.upload_id}: {self.outcome}"


class UploadPart(models.Model):
    """One part of an upload. Uploading a number again replaces it by a row with a higher ID.

    Attributes:
        size_bytes: Before encryption.
        copies: How many members had its body when it was acknowledged; None if nobody counted.
    """

    upload = models.ForeignKey(MultipartUpload, on_delete=models.CASCADE, related_name="parts")
    number = models.PositiveIntegerField()
    size_bytes = models.BigIntegerField()
    etag = models.CharField(max_length=64)
    sha256 = models.CharField(max_length=64, db_index=True)
    checksums = models.JSONField(default=dict)
    uploaded_at = models.DateTimeField()
    copies = models.IntegerField(null=True, blank=True)

    class Meta:
        constraints = [
            models.UniqueConstraint(fields=["upload", "number"], name="storage_part_number"),
        ]
        ordering = ["number"]

    def __str__(self) -> str:
        return f"part {self.number}"


class EndpointCapabilities(models.Model):
    """Which features an S3 endpoint supports; `found` is the JSON of `Capabilities`."""

    endpoint = models.CharField(max_length=255, unique=True)
    found = models.JSONField(default=dict)
    found_at = models.DateTimeField()

    def __str__(self) -> str:
        return self.endpoint

    def capabilities(self) -> Capabilities:
        return Capabilities.from_json(self.found)


class RowFollower(models.Model):
    """A backup schedule that needs the `RowChange` rows after `position`."""

    name = models.CharField(max_length=32, primary_key=True)
    position = models.BigIntegerField()
    token = models.CharField(max_length=16, default="")

    def __str__(self) -> str:
        return self.name


class RowChange(models.Model):
    """A row that was updated or deleted; the triggers of `rs3gw.backup.row_changes` write these."""

    source = models.SmallIntegerField()
    row_id = models.BigIntegerField()

    def __str__(self) -> str:
        return f"{self.source}:{self.row_id}"


class JournalNote(models.Model):
    """Names a changed row that must be copied to the journal: see `rs3gw.backup.journal.notes`."""

    source = models.TextField()
    row_key = models.TextField()

    class Meta:
        default_permissions = ()

    def __str__(self) -> str:
        return f"{self.source}:{self.row_key}"
