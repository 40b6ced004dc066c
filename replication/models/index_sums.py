"""Tables of `replication.repair.anti_entropy.index_sums`. All of them can be recomputed."""

from django.db import models


class IndexChange(models.Model):
    """A row that entered (`sign` 1) or left (-1) the index, and is not in the sums yet.

    Database triggers write these. `bucket_id` is 0 for a changed attribute of a version. One that
    rules copy has a second row for the sums of its bucket, with the negated id of that.
    """

    sign = models.SmallIntegerField()
    bucket_id = models.BigIntegerField()
    actor = models.BigIntegerField()
    seq = models.BigIntegerField()
    text = models.TextField()

    class Meta:
        default_permissions = ()

    def __str__(self) -> str:
        return f"{self.sign:+} {self.actor}.{self.seq}"


class IndexSum(models.Model):
    """The sum of the entries in a span or a section; `bucket_id` 0 stands for the whole index."""

    bucket_id = models.BigIntegerField()
    is_section = models.BooleanField()
    actor = models.BigIntegerField()
    number = models.BigIntegerField()
    total = models.BigIntegerField()

    class Meta:
        default_permissions = ()
        indexes = [
            models.Index(fields=["actor", "is_section", "number"], name="replication_writer_sums"),
            models.Index(fields=["total"], condition=models.Q(total=0), name="replication_no_sum"),
        ]
        constraints = [
            models.UniqueConstraint(
                fields=["bucket_id", "is_section", "actor", "number"], name="replication_one_sum"
            ),
        ]

    def __str__(self) -> str:
        return f"{'section' if self.is_section else 'span'} {self.number} of {self.actor}"


class IndexSumState(models.Model):
    """The single row that says whether the sums cover the index, and where recounting continues.

    Each change of sums replaces `revision`, so that two processes never add the same change.
    """

    revision = models.CharField(max_length=32, default="")
    is_complete = models.BooleanField(default=False)
    next_actor = models.BigIntegerField(default=0)
    next_span = models.BigIntegerField(default=0)

    class Meta:
        default_permissions = ()

    def __str__(self) -> str:
        return "complete" if self.is_complete else "incomplete"
