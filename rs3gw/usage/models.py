"""Tables of the usage history. Every node stores the history of the whole region."""

from django.db import models

SIZES = 0
TRAFFIC_FIELDS = ("requests", "bytes_in", "bytes_out")
SIZE_FIELDS = ("object_count", "size_bytes", "growth_bytes")
KEY_FIELDS = ("day", "source", "bucket", "user")


class UsageDay(models.Model):
    """The traffic of a user in a bucket on one node and day (UTC), or the bucket's size that day.

    `source` is the writer id of the node that counted the traffic. Rows of sizes have `SIZES`
    there, and the bucket's owner as `user`. A changed row gets a new id, so other nodes can ask for
    the changes after an id.
    """

    day = models.DateField()
    source = models.BigIntegerField()
    bucket = models.CharField(max_length=255)
    user = models.CharField(max_length=255)
    requests = models.BigIntegerField(default=0)
    bytes_in = models.BigIntegerField(default=0)
    bytes_out = models.BigIntegerField(default=0)
    object_count = models.BigIntegerField(default=0)
    size_bytes = models.BigIntegerField(default=0)
    growth_bytes = models.BigIntegerField(default=0)

    class Meta:
        constraints = [models.UniqueConstraint(fields=KEY_FIELDS, name="usage_one_row_a_day")]

    def __str__(self) -> str:
        return f"{self.bucket}, {self.day}"


class PeerCursor(models.Model):
    """Up to which row this node has fetched the history on another node's disk."""

    node_id = models.CharField(max_length=63, unique=True)
    source = models.BigIntegerField(default=0)
    row_id = models.BigIntegerField(default=0)

    def __str__(self) -> str:
        return self.node_id
