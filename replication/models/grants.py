"""The regions and endpoints to which accounts may replicate their buckets through S3."""

from django.db import models


class Unsent(models.TextChoices):
    """A change of a row that this node has not yet written to its register."""

    NOTHING = ""
    SAVE = "save"
    DELETE = "delete"


class ReplicationGrant(models.Model):
    """Lets an account name a region or S3 endpoint in PutBucketReplication."""

    region = models.CharField(max_length=63)
    account = models.CharField("team", max_length=64, db_index=True)
    buckets = models.JSONField(
        default=list,
        blank=True,
        help_text="Existing buckets at an S3 endpoint that the account may name. * is any text.",
    )
    is_from_upgrade = models.BooleanField(
        default=False,
        editable=False,
        help_text="It was made for rules that the account had before grants were needed.",
    )
    granted_by = models.CharField(max_length=150, blank=True, default="", editable=False)
    granted_at = models.DateTimeField(editable=False)
    unsent = models.CharField(max_length=6, choices=Unsent.choices, default="", editable=False)

    class Meta:
        ordering = ["region", "account"]
        constraints = [
            models.UniqueConstraint(fields=["region", "account"], name="replication_one_grant"),
        ]

    def __str__(self) -> str:
        return f"{self.region}/{self.account}"


class ClaimedBucket(models.Model):
    """A bucket at an S3 endpoint that did not exist when an account first named it."""

    region = models.CharField(max_length=63)
    account = models.CharField(max_length=64)
    bucket = models.CharField(max_length=63)
    unsent = models.CharField(max_length=6, choices=Unsent.choices, default="", editable=False)

    class Meta:
        constraints = [
            models.UniqueConstraint(
                fields=["region", "bucket", "account"], name="replication_one_claim"
            ),
        ]

    def __str__(self) -> str:
        return f"{self.region}/{self.account}/{self.bucket}"
