"""The capabilities of S3 endpoints."""

from django.db import models

from rs3gw.storage.core.capabilities import Capabilities


class EndpointCapabilities(models.Model):
    """What this node has found out about an S3 endpoint by using it.

    `found` is that of `rs3gw.storage.core.capabilities.Capabilities`.
    """

    endpoint = models.CharField(max_length=255, unique=True)
    found = models.JSONField(default=dict)
    found_at = models.DateTimeField()

    def __str__(self) -> str:
        return self.endpoint

    def capabilities(self) -> Capabilities:
        return Capabilities.from_json(self.found)
