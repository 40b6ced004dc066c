"""What this node last heard from the regions that it may fail over with."""

from django.db import models


class SiteReport(models.Model):
    """A region's last report of its buckets: all that is known of them once it is cut off.

    `error` says why the latest attempt to get a new one failed.
    """

    region = models.CharField(max_length=63, unique=True)
    buckets = models.JSONField(default=list)
    heard_at = models.DateTimeField(null=True)
    error = models.TextField(blank=True, default="")

    def __str__(self) -> str:
        return self.region
