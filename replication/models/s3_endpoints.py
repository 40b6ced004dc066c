"""Connection tests, unconfirmed keys and unfinished uploads of S3 regions."""

from django.db import models

from replication.models.regions import ReplicationRegion
from rs3gw.storage.fields import KeyField


class RegionTest(models.Model):
    """The last connection test of a region, from any node.

    `checks` lists what was tried, with the outcome, its meaning and what to do; see
    `replication.regions.core.region_checks.Check`.
    """

    region = models.OneToOneField(
        ReplicationRegion, on_delete=models.CASCADE, related_name="last_test"
    )
    tested_at = models.DateTimeField()
    asked_by = models.CharField(max_length=150, blank=True, default="")
    checks = models.JSONField(default=list)

    def __str__(self) -> str:
        return f"test of {self.region_id}"


class UnconfirmedKey(models.Model):
    """A key that was sent to a region although another node may have had a later state.

    It is checked again once a majority of the members answers. `looks` counts the failed tries.
    """

    region = models.CharField(max_length=63)
    bucket = models.CharField(max_length=63)
    key = KeyField()
    looks = models.PositiveSmallIntegerField(default=0)
    next_look_at = models.DateTimeField(db_index=True)

    class Meta:
        constraints = [
            models.UniqueConstraint(
                fields=["region", "bucket", "key"], name="replication_one_unconfirmed_key"
            ),
        ]

    def __str__(self) -> str:
        return f"{self.bucket}/{self.key} at {self.region}"


class ForeignUpload(models.Model):
    """A multipart upload that this node has begun at a region and not completed.

    `bucket` and `key` are those there; `identity` names the version that is sent and, after a `#`,
    how it is split. Once all parts are there, `etag` is the entity tag that the object will have,
    if that can be known. `has_sha256` says that each part is sent with its SHA-256.
    """

    region = models.CharField(max_length=63)
    bucket = models.CharField(max_length=63)
    key = KeyField()
    identity = models.CharField(max_length=300)
    upload_id = models.TextField()
    etag = models.CharField(max_length=40, blank=True, default="", db_default="")
    has_sha256 = models.BooleanField(default=False, db_default=False)

    class Meta:
        constraints = [
            models.UniqueConstraint(
                fields=["region", "bucket", "key"], name="replication_one_foreign_upload"
            ),
        ]

    def __str__(self) -> str:
        return f"{self.bucket}/{self.key} at {self.region}"


class ForeignPart(models.Model):
    """A part that a region has confirmed: the hashes of what was sent, and its entity tag there.

    If a key service encrypts parts, only this tag tells later whether the part there is this one.
    """

    upload = models.ForeignKey(ForeignUpload, on_delete=models.CASCADE, related_name="parts")
    number = models.PositiveIntegerField()
    md5 = models.CharField(max_length=32)
    etag = models.CharField(max_length=255)
    sha256 = models.CharField(max_length=64, blank=True, default="", db_default="")

    class Meta:
        constraints = [
            models.UniqueConstraint(
                fields=["upload", "number"], name="replication_one_foreign_part"
            ),
        ]

    def __str__(self) -> str:
        return f"part {self.number} of {self.upload_id}"
