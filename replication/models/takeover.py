"""Database models that record each bucket and version that a node has taken over from MinIO.

In a takeover, a node copies the objects from the drives of a stopped MinIO. A background job, the
*check*, then compares the copied bytes with the checksums and ETags that MinIO recorded. These
models hold the check's progress in each bucket, and the outcome for each object version.

The rows belong to the node that has the drives, and are not replicated. They are in the database so
that restoring a backup brings them back together with the objects that they describe.

"Here" means in this store, as opposed to on MinIO's drives. A version is *wrong* if its bytes here
differ from what MinIO recorded, as can happen after a takeover by release 0.5.0. If a client has
copied a wrong version with S3's CopyObject, that client's copy is wrong too. So the check first
walks through the versions from MinIO, and then searches for such copies by clients.
"""

from django.db import models

from rs3gw.storage.fields import KeyField


class CheckStage(models.TextChoices):
    """The progress of the check that compares a bucket's copies with what MinIO recorded."""

    UNCHECKED = "unchecked"
    # The bucket's versions are checked, but not yet the copies that clients have made of them.
    WALKED = "walked"
    CHECKED = "checked"


class TakenBucket(models.Model):
    """A bucket that was taken over from MinIO's drives, with the progress of its check.

    A bucket that was imported from the drives and has no row here counts as unchecked.

    Attributes:
        stage: How far the check has come.
        earlier_import: What is known about an import that wrote no `TakenVersion` rows, such as one
            by release 0.5.0. It is an `EarlierImport` as JSON, or {} without such an import.
        cursor_key: The last key that the check has finished.
    """

    name = models.CharField(max_length=63, primary_key=True)
    stage = models.CharField(max_length=9, choices=CheckStage.choices)
    # `EarlierImport` (in `rs3gw.importing.drives.core.earlier_imports`) says, for example, whether
    # that import was finished, and which keys it could not copy.
    earlier_import = models.JSONField(default=dict)
    cursor_key = KeyField(blank=True, default="")

    class Meta:
        default_permissions = ()

    def __str__(self) -> str:
        return self.name


class TakenState(models.TextChoices):
    """What has become of a version. Each label ends the sentence "These versions ..."."""

    VERIFIED = "verified", "match what MinIO recorded when they were written"
    REPAIRED = "repaired", "were wrong or missing here, and were fetched again and verified"
    REPLACED = "replaced", "were deleted or overwritten by clients here"
    UNVERIFIED = "unverified", "are here, but nothing that MinIO recorded can verify their bytes"
    MISSING = "missing", "could not be copied"
    WRONG = "wrong", "have wrong bytes here, and are not served"
    UNEXPLAINED = "unexplained", "are not here, and it is unknown whether clients deleted them"


# In these states, MinIO's files of a version are no longer needed.
SETTLED_STATES = (TakenState.VERIFIED, TakenState.REPAIRED, TakenState.REPLACED)


class TakenVersion(models.Model):
    """The takeover's record of a version on MinIO's drives, or of a client's wrong copy of it.

    A deleted version leaves a tombstone (a record of the deletion) only for a while, but this row
    stays. The row therefore distinguishes a version that a client has deleted from a version that
    has never arrived.

    Attributes:
        version_id: The S3 version id. It is "" for a damaged key, whose ids cannot be read.
        modified_ms: The version's date at MinIO, as Unix time in milliseconds. Without versioning,
            every write of a key has the version id `null`. So a `null` version with a later date is
            another object, and this row does not apply to it.
        is_removed: Whether the version's files on MinIO's drives were removed.
    """

    bucket = models.CharField(max_length=63)
    key = KeyField()
    version_id = models.CharField(max_length=64, blank=True)
    modified_ms = models.BigIntegerField()
    etag = models.CharField(max_length=40, blank=True)
    size_bytes = models.BigIntegerField()
    state = models.CharField(max_length=11, choices=TakenState.choices)
    is_removed = models.BooleanField(default=False)

    class Meta:
        default_permissions = ()
        constraints = [
            models.UniqueConstraint(
                fields=["bucket", "key", "version_id"], name="replication_taken_once"
            )
        ]
        indexes = [models.Index(fields=["state", "etag"], name="replication_taken_state")]

    def __str__(self) -> str:
        return f"{self.bucket}/{self.key}"
