"""A rule's form and buttons are not green while something keeps them from having an effect."""

import pytest
from django.urls import reverse

from replication.core.filters import ReplicationFilter
from replication.log.sending import lanes, operator_actions
from replication.log.writes import bandwidth_limits
from replication.models import Lane
from replication.regions.pauses import region_pauses
from replication.regions.rules import rule_revisions, rule_writes
from tests.integration.admin_messages import said_after

RULES = "/admin/replication/bucketreplicationconfig/"
PAUSED = "The region eu-west-1 is paused"


@pytest.fixture
def save_rule(bucket, region):
    def save(name="out", **options):
        rule = rule_writes.save_rule(name=name, bucket="photos", region=region, **options)
        lanes.ensure_lanes()
        return rule

    return save


def act(console, action, *rules):
    fields = {"action": action, "_selected_action": [rule.pk for rule in rules]}
    return said_after(console, RULES, fields)


def press(console, action, rule):
    return said_after(console, f"{RULES}{rule.pk}/{action}-now/")


def test_buttons_of_a_working_rule_are_green(console, save_rule):
    rule = save_rule(bandwidth_bytes_per_second=9000)
    said = [press(console, action, rule) for action in ("pause", "resume")]
    said += [act(console, one, rule) for one in ("pause", "resume", "compare", "lift_limit")]
    assert all(one.startswith("success") and "warning" not in one for one in said)


def test_paused_region_is_named_by_all_that_should_send_there(
    console, save_rule, region, bucket, put_object
):
    rule = save_rule(is_paused=True)
    put_object(bucket, "a")
    region_pauses.pause([region], author="olga")
    assert PAUSED in press(console, "resume", rule)
    press(console, "pause", rule)
    for action in ("resume", "compare"):
        assert PAUSED in act(console, action, rule)
    form = {"bucket": "photos", "region": region.pk, "is_enabled": "on", "priority": 2}
    assert PAUSED in said_after(console, f"{RULES}add/", form)
    once = {"bucket": "photos", "key": "a", "copy": region.name}
    assert PAUSED in said_after(console, reverse("admin:trace-act"), once)


def test_resume_of_a_rule_that_is_off_says_so(console, save_rule):
    assert "It is off" in act(console, "resume", save_rule(is_enabled=False, is_paused=True))


def test_pause_names_the_rule_that_takes_precedence(console, save_rule):
    save_rule("all", priority=2)
    rule = save_rule(filter=ReplicationFilter.from_json({"prefix": "logs/"}))
    assert "The rule all takes precedence" in press(console, "pause", rule)


def test_restored_revision_that_has_no_effect_says_so(console, save_rule):
    save_rule()
    rule = save_rule(priority=3)
    save_rule("all", priority=2)
    first = rule_revisions.rule_revisions(rule)[-1]
    said = said_after(console, f"{RULES}{rule.pk}/restore/", {"revision": first.name})
    assert said.startswith("warning: Restored") and "has no effect" in said


def test_lift_names_the_limits_that_stay(console, save_rule):
    assert "out has no limit of its own" in act(console, "lift_limit", save_rule())
    bandwidth_limits.save_limit(scope="node", bytes_per_second=90_000)
    said = act(console, "lift_limit", save_rule(bandwidth_bytes_per_second=9000))
    assert (
        said.startswith("warning")
        and "The limit of all traffic to other regions still applies" in said
    )


def test_list_does_not_say_copying_while_the_lanes_are_paused(
    console, save_rule, bucket, put_object
):
    save_rule()
    put_object(bucket, "a")
    assert "Copying, " in console.get(RULES).text
    for lane in Lane.objects.all():
        operator_actions.pause_lane(lane)
    page = console.get(RULES).text
    assert "Copying, " not in page and "A lane to eu-west-1 is paused" in page
