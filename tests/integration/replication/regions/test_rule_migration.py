"""The rows of stored rules mean the same after the migration that adds `expiries` and `past`."""

import pytest
from django.core.management import call_command
from django.db import connection
from django.db.migrations.executor import MigrationExecutor

from replication.models import BucketReplicationConfig
from rs3gw.common import clock


@pytest.mark.django_db(transaction=True)
def test_stored_rules_keep_their_meaning():
    executor, before = MigrationExecutor(connection), [("replication", "0047_shared_limits")]
    executor.migrate(before)
    try:
        model = executor.loader.project_state(before).apps.get_model
        eu = model("replication", "ReplicationRegion").objects.create(name="eu")
        for name, fields in {
            "plain": {},
            "archive": {"delete_markers": False, "version_deletes": False},
            "a:from-s3": {"version_deletes": False},
            "a@eu": {"is_mirror": True},
            "off": {"is_enabled": False, "revision": 2, "selects_since_ms": 5},
            "new": {},
            "saved-again": {},
        }.items():
            model("replication", "BucketReplicationConfig").objects.create(
                name=name, bucket="a", region=eu, **fields
            )
        # A node that was upgraded earlier has made this one.
        model("replication", "Register").objects.create(
            scope="rule",
            name="new",
            value={"bucket": "a", "expiries": False, "past": {"kept_ms": 7}},
            hlc=1,
            actor=1,
            seq=1,
            updated_at=clock.utcnow(),
        )
        saved_again = model("replication", "Register").objects.create(
            scope="rule",
            name="saved-again",
            value={"bucket": "a", "created_ms": 3},
            hlc=2,
            actor=2,
            seq=1,
            updated_at=clock.utcnow(),
        )
        saved_again.revisions.create(
            value={"bucket": "a", "created_ms": 3, "expiries": False, "past": {}},
            hlc=1,
            actor=1,
            seq=2,
            created_at=clock.utcnow(),
        )
    finally:
        call_command("migrate", verbosity=0)
    rules = {row.name: row.to_rule() for row in BucketReplicationConfig.objects.all()}
    assert {name for name, rule in rules.items() if rule.expiries} == {"plain", "a@eu", "off"}
    assert [(one.since_ms, one.until_ms) for one in rules["off"].past.periods] == [(0, 5)]
    assert (rules["new"].past.kept_ms, rules["plain"].past.periods) == (7, ())
