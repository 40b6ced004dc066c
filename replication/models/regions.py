"""Other regions, the pairings with them, what they may write here, and their reports."""

from django.core.validators import MinValueValidator
from django.db import models

from rs3gw.common.name_validator import NameValidator


class RegionKind(models.TextChoices):
    RS3GW = "rs3gw", "Another rs3gw region"
    S3 = "s3", "An S3 endpoint of any provider"


class Addressing(models.TextChoices):
    """How requests to an S3 endpoint name the bucket."""

    PATH = "path", "In the path: http://host/bucket/key"
    VIRTUAL = "virtual", "In the host name: http://bucket.host/key"


class ReplicationRegion(models.Model):
    """Another region, to which buckets of this one can be replicated.

    `endpoints` are cluster addresses of its nodes, tried in order; the node that answers passes the
    data on to the others there. `sealed_pairing_key` is the secret shared with that region, which
    is never shown.

    For kind `s3`, the endpoints are URLs, and the region has `sealed_credentials` instead. The
    fields below them say how to talk to it.
    """

    name = models.CharField(
        max_length=63,
        unique=True,
        validators=[NameValidator(r"^[a-z0-9]([a-z0-9.-]*[a-z0-9])?$")],
        help_text=(
            "The region's own name, as its nodes have it in RS3GW_REGION. Any name for an S3 "
            "endpoint."
        ),
    )
    label = models.CharField(max_length=100, blank=True, default="")
    kind = models.CharField(max_length=8, choices=RegionKind.choices, default=RegionKind.RS3GW)
    endpoints = models.JSONField(
        default=list,
        help_text=(
            "Cluster addresses of its nodes, such as http://10.0.0.5:9001, or URLs of S3, such as "
            "https://s3.eu-west-1.amazonaws.com."
        ),
    )
    priority = models.PositiveIntegerField(default=1, validators=[MinValueValidator(1)])
    sealed_pairing_key = models.TextField(blank=True, default="", editable=False)
    sealed_credentials = models.TextField(blank=True, default="", editable=False)
    signing_region = models.CharField(
        max_length=63,
        blank=True,
        default="us-east-1",
        validators=[NameValidator(r"^[A-Za-z0-9][A-Za-z0-9._-]*$")],
        help_text="Region name that goes into signatures; many servers take any.",
    )
    addressing = models.CharField(
        "bucket names", max_length=7, choices=Addressing.choices, default=Addressing.PATH
    )
    creates_buckets = models.BooleanField(
        default=True, help_text="Create the destination bucket of a rule if it is missing."
    )
    is_enabled = models.BooleanField("enabled", default=True)
    has_same_accounts = models.BooleanField(
        "same accounts",
        default=True,
        db_default=True,
        help_text=(
            "Accounts of the same name there are the same accounts. If this is off, that region "
            "may write only to buckets opened to it, and to copies that it has already made."
        ),
    )
    pause = models.JSONField(
        null=True, editable=False, help_text="While it is paused: author, since, until and reason."
    )
    read_through_buckets = models.JSONField(
        null=True, editable=False, help_text="Buckets here that its rules let read from there."
    )
    rules_version = models.BigIntegerField(
        default=0, db_default=0, editable=False, help_text="Random; new when any rule changes."
    )
    home = models.CharField(
        "shared by",
        max_length=63,
        blank=True,
        default="",
        editable=False,
        help_text="The paired region in which it was made; empty for this one.",
    )
    revision = models.BigIntegerField(default=0, editable=False)

    class Meta:
        ordering = ["priority", "name"]

    def __str__(self) -> str:
        return self.name


class PairingInvite(models.Model):
    """An invitation to another region, on the node that made it; its token is shown once."""

    invite_id = models.CharField(primary_key=True, max_length=32)
    sealed_secret = models.TextField()
    created_by = models.CharField(max_length=150, blank=True, default="")
    created_at = models.DateTimeField()
    expires_at = models.DateTimeField()
    used_by = models.CharField(
        max_length=63, blank=True, default="", help_text="The region that was paired with it."
    )

    class Meta:
        ordering = ["-created_at"]

    def __str__(self) -> str:
        return self.invite_id


class RegionPairing(models.Model):
    """What two regions have agreed on after pairing: the next key, and the settings they share.

    `shares` and `their_shares` say since when each region wants to share them, in milliseconds
    since 1970.
    """

    region = models.CharField(primary_key=True, max_length=63)
    sealed_next_key = models.TextField(blank=True, default="")
    next_from_ms = models.BigIntegerField(default=0)
    shares = models.JSONField(default=dict)
    their_shares = models.JSONField(default=dict)

    def __str__(self) -> str:
        return self.region


class BucketOpening(models.Model):
    """A bucket here into which an account of a paired region may replicate.

    It applies while the bucket of this name belongs to `owner`. Rows are copies of registers.
    """

    region = models.CharField(max_length=63)
    bucket = models.CharField(max_length=63)
    account = models.CharField(max_length=64, help_text="The account in that region.")
    owner = models.CharField(max_length=64, help_text="The bucket's owner when it was opened.")
    opened_by = models.CharField(max_length=150, blank=True, default="")
    opened_at = models.DateTimeField()

    class Meta:
        ordering = ["bucket", "region", "account"]
        verbose_name = "opened bucket"
        constraints = [
            models.UniqueConstraint(
                fields=["region", "bucket", "account"], name="replication_one_opening"
            ),
        ]

    def __str__(self) -> str:
        return f"{self.bucket} for {self.account} of {self.region}"


class RefusalCause(models.TextChoices):
    NOT_ALLOWED = "not_allowed", "Not allowed"
    LOCKED = "locked", "Locked"
    SETTINGS_STAY = "settings_stay", "Access settings not applied"


class Refusal(models.Model):
    """Changes that an account of a paired region sent for a bucket here, and that were refused.

    `message` and `key` are those of one change. `count` is a lower bound, in which a change that
    was sent twice counts twice. Rows are copies of registers; see `refusals.core`.
    """

    region = models.CharField(max_length=63)
    slot = models.PositiveSmallIntegerField()
    bucket = models.CharField(max_length=63)
    account = models.CharField(max_length=64)
    cause = models.CharField(max_length=32, choices=RefusalCause.choices)
    message = models.TextField(blank=True, default="")
    key = models.TextField(blank=True, default="")
    count = models.BigIntegerField(default=0)
    first_at = models.DateTimeField()
    last_at = models.DateTimeField()

    class Meta:
        ordering = ["-last_at", "region", "slot"]
        constraints = [
            models.UniqueConstraint(fields=["region", "slot"], name="replication_one_refusal"),
        ]

    def __str__(self) -> str:
        return f"changes of {self.account} in {self.region} for {self.bucket}"


class RefusedBucket(models.Model):
    """A bucket of this region that a paired region refuses as a whole.

    `reason` says why, and what to do. Versions that were written from `since` on count as failed.
    Rows are copies of registers.
    """

    region = models.CharField(max_length=63)
    bucket = models.CharField(max_length=63)
    destination_bucket = models.CharField(max_length=63)
    reason = models.TextField()
    since = models.DateTimeField()

    class Meta:
        ordering = ["region", "bucket"]
        constraints = [
            models.UniqueConstraint(
                fields=["region", "bucket"], name="replication_one_refused_bucket"
            ),
        ]

    def __str__(self) -> str:
        return f"{self.bucket} to {self.region}"


class SiteReport(models.Model):
    """A region's last report of its buckets: all that is known of them once it is cut off.

    `error` says why the latest attempt to get a new one failed.
    """

    region = models.CharField(max_length=63, unique=True)
    buckets = models.JSONField(default=list)
    summary = models.JSONField(null=True)
    heard_at = models.DateTimeField(null=True)
    error = models.TextField(blank=True, default="")

    def __str__(self) -> str:
        return self.region
