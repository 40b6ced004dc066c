"""The jobs of a rule end with it, and a new rule of its name inherits nothing."""

import pytest

from replication.core.filters import ReplicationFilter
from replication.core.rules import OnDeselect
from replication.jobs import turns
from replication.log.sending import limit_overview
from replication.log.status import recent_rates, unfinished_sending
from replication.log.writes import bandwidth_limits
from replication.log.writes.register_writes import write_register
from replication.models import BucketReplicationConfig, CopyJob
from replication.regions.agreed import definitions
from replication.regions.copying import compare_and_copy
from replication.regions.rules import rule_writes
from tests.integration.replication.regions.region_pair import WEST, texts

JOB = "backfill:out"


def save(region, **options):
    return rule_writes.save_rule(name="out", bucket="photos", region=region, **options)


def delete(_region):
    rule_writes.delete_rule(rule=BucketReplicationConfig.objects.get(), author="olga")


def delete_elsewhere(_region):
    """Only the register arrives, as from a node of the last release."""
    write_register(definitions.RULES, "out", None)


def switch_off(region):
    save(region, is_enabled=False)


def copies(regions):
    with regions.at(WEST):
        return len(texts("photos"))


@pytest.mark.parametrize(
    ("end", "why"),
    [(delete, "deleted"), (delete_elsewhere, "deleted"), (switch_off, "switched off")],
)
def test_first_copy_says_that_it_was_stopped_and_how_far_it_got(
    regions, west, old, finish, monkeypatch, end, why
):
    save(west)
    with monkeypatch.context() as patch:
        patch.setattr(compare_and_copy, "PAGE_ROWS", 2)
        patch.setattr(compare_and_copy, "SENT_PAGES_MAX", 1)
        patch.setattr(turns.Turn, "should_continue", lambda turn: not turn.job.done_objects)
        turns.run_time_slice(CopyJob.objects.get(name=JOB))
    copied = copies(regions)
    assert 0 < copied < 5

    end(west)

    job = finish(JOB)
    assert (job.state, job.status_label, job.percent) == ("cancelled", "Stopped", 20 * copied)
    assert job.explanation == (
        f"Stopped because the rule was {why}. The job had got through {copied} of 5 versions. "
        f"{WEST} may lack the others."
    )
    assert copies(regions) == copied
    save(west, is_enabled=True)
    job = finish(JOB)
    assert (job.status_label, job.explanation, copies(regions)) == ("Done", "", 5)


@pytest.mark.parametrize("end", [delete, delete_elsewhere])
def test_deleting_a_rule_while_some_copies_are_removed_keeps_the_others(
    regions, west, old, finish, end
):
    save(west)
    finish(JOB)
    save(west, filter=ReplicationFilter.prefix("k1"), left=OnDeselect.REMOVE)
    end(west)
    assert finish(f"leave:out:{WEST}:photos").status_label == "Stopped"
    assert copies(regions) == 5


@pytest.mark.parametrize("end", [delete, delete_elsewhere])
def test_new_rule_inherits_nothing_from_a_deleted_one(west, old, end):
    save(west, bandwidth_bytes_per_second=200_000, is_paused=True)
    bandwidth_limits.lift_limit(scope="rule", name="out", seconds=3600)
    recent_rates.count(["rule/out"], 10**7)
    recent_rates.raise_own_peaks(["rule/out"])
    unfinished_sending.count_for_rule("out", 10**7)

    end(west)
    rule = save(west, bandwidth_bytes_per_second=200_000)
    recent_rates.raise_own_peaks(["rule/out"])

    [limit] = limit_overview.read().limits
    assert (rule.is_paused, limit.row.lifted_until) == (False, None)
    assert (limit.current_bytes_per_second, limit.peak_bytes_per_second) == (0, 0)
    assert unfinished_sending.runs_by_rule() == {}
    assert CopyJob.objects.get(name=JOB).state == "running"
