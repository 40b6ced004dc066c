"""Rows of multipart uploads."""

from django.db import models

from rs3gw.storage.fields import KeyField
from rs3gw.storage.models.objects import Bucket


class MultipartUpload(models.Model):
    """An unfinished upload; the node that started it and each node with a part have a row."""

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

    class Meta:
        indexes = [models.Index(fields=["bucket", "key"], name="storage_upload_key")]

    def __str__(self) -> str:
        return f"{self.key} ({self.upload_id})"


class UploadOutcome(models.TextChoices):
    COMPLETED = "completed", "Completed"
    ABORTED = "aborted", "Aborted"


class EndedUpload(models.Model):
    """The outcome of an upload, kept for a day.

    On any node, a repeated CompleteMultipartUpload gets the same answer, and a late part is
    refused.

    Attributes:
        is_confirmed: Whether the object reached as many nodes as the write mode asks for.
        untold: Members that have not heard yet that the upload is over.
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
    """One part of an upload; uploading a number again replaces it."""

    upload = models.ForeignKey(MultipartUpload, on_delete=models.CASCADE, related_name="parts")
    number = models.PositiveIntegerField()
    size_bytes = models.BigIntegerField()
    etag = models.CharField(max_length=64)
    sha256 = models.CharField(max_length=64, db_index=True)
    checksums = models.JSONField(default=dict)
    uploaded_at = models.DateTimeField()

    class Meta:
        constraints = [
            models.UniqueConstraint(fields=["upload", "number"], name="storage_part_number"),
        ]
        ordering = ["number"]

    def __str__(self) -> str:
        return f"part {self.number}"
