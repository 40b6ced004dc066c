"""Tables of the audit log."""

from django.db import models

from rs3gw.audit.core import descriptions
from rs3gw.audit.core.hmac_chain import BEGINNING


class AuditChain(models.Model):
    """First and last entry of the chain. Its only row is locked to append an entry."""

    count = models.BigIntegerField(default=0)
    code = models.CharField(max_length=64, default=BEGINNING)
    # Number and code of the last entry that was trimmed.
    trimmed_count = models.BigIntegerField(default=0)
    trimmed_code = models.CharField(max_length=64, default=BEGINNING)
    # The HMAC key. It is stored encrypted, so that it survives a rotation of the secret key.
    sealed_key = models.CharField(max_length=255, blank=True, default="")
    # HMAC of the numbers and codes above; it reveals truncation.
    ends_code = models.CharField(max_length=64, blank=True, default="")

    def __str__(self) -> str:
        return f"{self.count} entries"


class AuditEntry(models.Model):
    """Something that a person or program did, or was refused."""

    number = models.BigIntegerField(unique=True)
    at = models.DateTimeField(db_index=True)
    who = models.CharField(max_length=150, blank=True)
    via = models.CharField(max_length=16)
    address = models.CharField(max_length=64, blank=True)
    action = models.CharField(max_length=255)
    outcome = models.CharField(max_length=16)
    status = models.PositiveSmallIntegerField(default=0)
    changes = models.JSONField(default=list)
    code = models.CharField(max_length=64)

    class Meta:
        verbose_name = "entry"
        verbose_name_plural = "audit log"
        ordering = ["-number"]

    def __str__(self) -> str:
        return descriptions.summary(self.action, self.changes)
