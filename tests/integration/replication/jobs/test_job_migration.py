"""Jobs that an earlier release has left in the database."""

import pytest
from django.core.management import call_command
from django.db import connection
from django.db.migrations.executor import MigrationExecutor

from replication.models import Comparison, CopyJob, HealingJob
from rs3gw.common import clock

BEFORE = ("replication", "0014_parts_with_sha256")


def migrate(target):
    executor = MigrationExecutor(connection)
    executor.migrate([target])
    return executor.loader.project_state([target]).apps


@pytest.mark.django_db(transaction=True)
def test_jobs_of_release_0_1_survive_migration():
    old, now = migrate(BEFORE), clock.utcnow()
    try:
        old.get_model("replication", "Comparison").objects.create(
            peer="node-2",
            state="failed",
            asked_by="olga",
            error="The worker stopped.",
            created_at=now,
            ended_at=now,
        )
        old.get_model("replication", "HealingJob").objects.create(
            kind="audit", cursor="7", started_at=now
        )
        old.get_model("replication", "CopyJob").objects.create(
            name="backfill:out", kind="backfill", region="west", started_at=now, worked_seconds=3
        )
    finally:
        call_command("migrate", verbosity=0)

    comparison = Comparison.objects.get()
    assert (comparison.state, comparison.changed_by) == ("failed", "olga")
    assert (comparison.last_error, comparison.finished_at) == ("The worker stopped.", now)
    assert (HealingJob.objects.get().cursor, HealingJob.objects.get().lease_until) == ("7", None)
    assert (CopyJob.objects.get().worked_seconds, CopyJob.objects.get().lease_token) == (3, "")
