"""Users, their groups, policies and access keys, and the work that lifecycle rules have ahead."""

from datetime import datetime

from django.db import models

from rs3gw.storage.core.quotas import HasQuota
from rs3gw.storage.fields import KeyField


class S3User(HasQuota, models.Model):
    """An account, or a user of one.

    `account_id` of an account is its own id. An account may do everything with what it owns; its
    users may do what policies allow. Rows are copies of replicated registers, so two users may have
    the same e-mail address when two nodes gave it away at once. `quota`
    is what all buckets of an account may hold; see `rs3gw.storage.core.quotas`.
    """

    user_id = models.CharField("name in policies", max_length=64, unique=True)
    account_id = models.CharField("account", max_length=64, db_index=True, editable=False)
    display_name = models.CharField(max_length=128, blank=True)
    email = models.CharField("e-mail", max_length=254, blank=True, default="", db_index=True)
    policies = models.JSONField(default=dict, blank=True, editable=False)
    attached_policies = models.JSONField(default=list, db_default=[], blank=True)
    groups = models.JSONField(default=list, db_default=[], blank=True)
    is_enabled = models.BooleanField("enabled", default=True, editable=False)
    quota = models.TextField(blank=True, default="", db_default="", editable=False)
    created_at = models.DateTimeField(editable=False)
    revision = models.BigIntegerField(default=0, editable=False)

    class Meta:
        ordering = ["user_id"]
        verbose_name = "S3 user"

    def __str__(self) -> str:
        return self.user_id

    def is_account(self) -> bool:
        return self.account_id in ("", self.user_id)


class AccessKey(models.Model):
    """An S3 credential; the secret is encrypted with the key of this node.

    A concurrent change does not undo a revocation. From `ends_at` on the key is refused. A key with
    a `policy` may do only what both that policy and its user may do.
    """

    access_key_id = models.CharField("access key ID", max_length=128, unique=True)
    sealed_secret = models.TextField(editable=False)
    name = models.CharField(max_length=100, blank=True, default="")
    owner = models.CharField(max_length=64, default="root", editable=False)
    policy = models.TextField(blank=True, default="", db_default="")
    is_enabled = models.BooleanField("enabled", default=True, editable=False)
    created_at = models.DateTimeField(editable=False)
    ends_at = models.DateTimeField(null=True, blank=True, editable=False)
    last_used_at = models.DateTimeField(null=True, blank=True, editable=False)
    revision = models.BigIntegerField(default=0, editable=False)

    class Meta:
        ordering = ["access_key_id"]

    def __str__(self) -> str:
        return self.access_key_id

    def has_ended(self, now: datetime) -> bool:
        return self.ends_at is not None and self.ends_at <= now


class S3Policy(models.Model):
    """A policy that users, groups and sessions refer to by name."""

    name = models.CharField(max_length=128, unique=True)
    document = models.TextField()

    class Meta:
        ordering = ["name"]
        verbose_name = "policy"
        verbose_name_plural = "policies"

    def __str__(self) -> str:
        return self.name


class S3Group(models.Model):
    """Gives its policies to its members, each within its own account."""

    name = models.CharField(max_length=128, unique=True)
    attached_policies = models.JSONField(default=list, blank=True)
    is_enabled = models.BooleanField(
        "enabled", default=True, help_text="The policies of a disabled group do not apply."
    )

    class Meta:
        ordering = ["name"]
        verbose_name = "group"

    def __str__(self) -> str:
        return self.name


class S3Session(models.Model):
    """Temporary credentials that this node issued, for lists only; `content` has no secret."""

    access_key_id = models.CharField(max_length=20)
    user_id = models.CharField(max_length=255)
    display_name = models.CharField(max_length=128, blank=True)
    expires_at = models.DateTimeField(db_index=True)
    content = models.JSONField()

    def __str__(self) -> str:
        return self.access_key_id


class LifecycleAction(models.TextChoices):
    EXPIRE = "expire"
    MOVE = "move"


class LifecycleSchedule(models.Model):
    """Owns the `DueKey` rows of one bucket and action. All of it can be computed again.

    Attributes:
        bucket_id: None once it is outdated, until its rows are deleted.
        basis: A digest of the settings that it was made for.
        unread: The ranges of keys that its pass has yet to read, each as [after, last or None].
    """

    bucket_id = models.BigIntegerField(null=True)
    action = models.CharField(max_length=8, choices=LifecycleAction.choices)
    basis = models.CharField(max_length=64)
    unread = models.JSONField(null=True)
    read_keys = models.BigIntegerField(default=0)

    class Meta:
        default_permissions = ()
        constraints = [
            models.UniqueConstraint(fields=["bucket_id", "action"], name="s3_one_schedule")
        ]

    def __str__(self) -> str:
        return f"{self.action} in bucket {self.bucket_id}"


class DueKey(models.Model):
    """When rules next act on a key, unless it changes. A key that they leave alone has no row."""

    schedule = models.BigIntegerField()
    key = KeyField()
    due_ms = models.BigIntegerField()

    class Meta:
        default_permissions = ()
        constraints = [models.UniqueConstraint(fields=["schedule", "key"], name="s3_one_due_time")]
        indexes = [models.Index(fields=["schedule", "due_ms", "key"], name="s3_due_keys")]

    def __str__(self) -> str:
        return str(self.key)


class ChangedKey(models.Model):
    """A key whose due time must be computed again; database triggers write these."""

    bucket_id = models.BigIntegerField()
    key = KeyField()

    class Meta:
        default_permissions = ()

    def __str__(self) -> str:
        return str(self.key)


class NotedBody(models.Model):
    """A body for the transition job to look at; see `rs3gw.s3.tiers.body_notes`."""

    place = models.CharField(max_length=16)
    sha256 = models.CharField(max_length=64)

    class Meta:
        default_permissions = ()
        indexes = [
            models.Index(fields=["place", "id"], name="s3_notes_in_order"),
            models.Index(fields=["place", "sha256"], name="s3_notes_of_body"),
        ]

    def __str__(self) -> str:
        return self.sha256


class ClassCheck(models.Model):
    """How far the slow check of a class's copies, or of this node's files, has come.

    Attributes:
        place: As in `NotedBody`.
        size_bytes: Of the copies up to `position`; None if another node may have changed them.
    """

    place = models.CharField(primary_key=True, max_length=16)
    position = KeyField(default="")
    size_bytes = models.BigIntegerField(null=True)

    class Meta:
        default_permissions = ()

    def __str__(self) -> str:
        return f"{self.place} at {self.position}"
