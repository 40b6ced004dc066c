"""Deletes audit entries when their retention has ended."""

from datetime import timedelta

from celery import shared_task
from django.conf import settings
from django.db import transaction
from django.db.models import F

from rs3gw.audit.models import AuditChain, AuditEntry
from rs3gw.audit.services import ends_are_intact, ends_code, key_of
from rs3gw.common import clock


@shared_task(time_limit=600)
def trim() -> int:
    """Remove entries older than RS3GW_AUDIT_RETENTION, and return how many."""
    if not settings.RS3GW_AUDIT_RETENTION_SECONDS:
        return 0
    before = clock.utcnow() - timedelta(seconds=settings.RS3GW_AUDIT_RETENTION_SECONDS)
    with transaction.atomic():
        AuditChain.objects.filter(pk=1).update(count=F("count"))
        last = AuditEntry.objects.filter(at__lt=before).first()
        if last is None:
            return 0
        chain = AuditChain.objects.get(pk=1)
        key = key_of(chain)
        was_intact = ends_are_intact(key, chain)
        chain.trimmed_count, chain.trimmed_code = last.number, last.code
        chain.ends_code = ends_code(key, chain) if was_intact else ""
        chain.save()
        return AuditEntry.objects.filter(number__lte=last.number).delete()[0]
