"""Runs the census and the queue of bodies in the test's thread."""

from django.test import override_settings

from replication.models import BodyChange, HealingItem
from replication.repair.healing import audits, disk_workers, healing_jobs
from rs3gw.common import clock

ROUNDS_MAX = 20


def settle():
    """Do all that is due, and what follows from it; a write gets no head start."""
    with override_settings(RS3GW_HEAL_INTERVAL_SECONDS=0):
        for _ in range(ROUNDS_MAX):
            healing_jobs.count_round()
            disk_workers.work_on_all()
            healing_jobs.heal_round()
            if not BodyChange.objects.exists():
                healing_jobs.count_round()
                return
    raise AssertionError(f"The queue does not come to rest: {HealingItem.objects.values()}")


def skip_backoff():
    HealingItem.objects.update(next_attempt_at=clock.utcnow())


def audit():
    """Run the audit that a person asks for, and return its job."""
    job = audits.start("test")
    settle()
    job.refresh_from_db()
    return job
