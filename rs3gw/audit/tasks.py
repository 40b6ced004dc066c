"""Deletes audit entries when their retention has ended."""

from datetime import datetime, timedelta

from django.conf import settings
from django.db import transaction
from django.db.models import F

from rs3gw.audit.models import AuditChain, AuditEntry
from rs3gw.audit.services import are_chain_ends_intact, ends_code, key_of
from rs3gw.common import clock
from rs3gw.common.background_tasks.declarations import Every, background_task
from rs3gw.common.background_tasks.next_run import AGAIN, IDLE, NextRun

BATCH_ROWS = 2000


@background_task("rs3gw.audit.tasks.trim", Every(3600.0, "trim-audit-log", is_check=True))
def trim() -> NextRun:
    """Delete entries of the audit log that are older than RS3GW_AUDIT_RETENTION."""
    if not settings.RS3GW_AUDIT_RETENTION_SECONDS:
        return IDLE
    before = clock.utcnow() - timedelta(seconds=settings.RS3GW_AUDIT_RETENTION_SECONDS)
    while _trim_oldest(before):
        pass
    return AGAIN


def _trim_oldest(before: datetime) -> int:
    """Delete a batch of old entries, and move the start of the chain past them."""
    old = AuditEntry.objects.filter(at__lt=before).order_by("at")
    numbers = list(old.values_list("number", flat=True)[:BATCH_ROWS])
    if not numbers:
        return 0
    with transaction.atomic():
        AuditChain.objects.filter(pk=1).update(count=F("count"))
        last = AuditEntry.objects.filter(number=max(numbers)).first()
        if last is None:
            return 0
        chain = AuditChain.objects.get(pk=1)
        key = key_of(chain)
        was_intact = are_chain_ends_intact(key, chain)
        chain.trimmed_count, chain.trimmed_code = last.number, last.code
        chain.ends_code = ends_code(key, chain) if was_intact else ""
        chain.save()
        return AuditEntry.objects.filter(number__lte=last.number).delete()[0]
