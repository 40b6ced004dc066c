"""Laws of alerts: firing depends on values over time, and no notification is duplicated."""

from dataclasses import replace
from itertools import takewhile

from hypothesis import given
from hypothesis import strategies as st

from rs3gw.alerts.core.alert_message import message_id
from rs3gw.alerts.core.alert_rules import Rule
from rs3gw.alerts.core.decisions import EvaluationInput, Notification, evaluate_rules
from rs3gw.alerts.core.firing_periods import Span, firing_episodes
from rs3gw.alerts.core.measures import MEASURES, round_down

START, TICK = 1_000_000.0, 30.0
# Each value is seen a few times, else hardly one would be high for long enough.
VALUES = st.lists(
    st.tuples(st.sampled_from([0.0, 20.0, 45.0, 80.0]), st.integers(1, 6)), min_size=1, max_size=10
).map(lambda runs: [value for value, count in runs for _ in range(count)])
RULES = st.builds(
    Rule,
    name=st.just("late"),
    title=st.just("Late"),
    measure=st.just("oldest_waiting"),
    threshold=st.sampled_from([40.0, 60.0]),
    clears_at=st.sampled_from([0.0, 30.0]),
    for_seconds=st.sampled_from([0.0, 30.0, 90.0, 300.0]),
    repeat_seconds=st.sampled_from([0.0, 300.0, 600.0]),
)


def written(values):
    """Return the stored readings of evenly spaced values: no row for a repeated 0."""
    spans = []
    for number, value in enumerate(values):
        at = START + number * TICK
        if spans and spans[-1].value == value:
            spans[-1] = replace(spans[-1], until=at if value else spans[-1].until)
        elif value or spans:
            spans.append(Span(at, at, value))
    return spans


def evaluate_over_time(rule, values, *, node="node-1", muted=frozenset()):
    """Return every step of repeated evaluations, with its time."""
    taken, states = [], {}
    for number in range(len(values)):
        now = START + number * TICK
        known = EvaluationInput(
            node=node,
            nodes={node},
            reports_for_region=True,
            rules=[rule],
            with_channels=set() if number in muted else {rule.name},
            spans={(rule.measure, "eu"): written(values[: number + 1])},
            states=list(states.values()),
        )
        for step in evaluate_rules(known, now):
            states[step.state.about] = step.state
            taken.append((now, step))
    return taken


def run(values, holds):
    """Return for how many evaluations the condition has held; 0 if it fails in the last one."""
    return len(list(takewhile(holds, reversed(values))))


def reference_notifications(rule, values):
    """Reference model: return when an alert begins and ends according to the docs."""
    found, fires = [], False
    for number in range(len(values)):
        seen, now = values[: number + 1], START + number * TICK
        high = run(seen, lambda value: value > rule.threshold)
        calm = run(seen, lambda value: value <= rule.clears_at)
        if not fires and high and (high - 1) * TICK >= rule.for_seconds:
            fires = True
            found.append((now, Notification.FIRES, now - (high - 1) * TICK))
        elif fires and (calm - 1) * TICK >= 60:
            fires = False
            found.append((now, Notification.RESOLVED, found[-1][2]))
    return found


@given(RULES, VALUES)
def test_alert_notifications_match_reference_model_and_preview(rule, values):
    rule = replace(rule, repeat_seconds=0.0)
    expected = reference_notifications(rule, values)
    taken = [
        (now, step.notification, step.state.since) for now, step in evaluate_over_time(rule, values)
    ]
    assert taken == expected
    found = firing_episodes(rule, written(values), START + (len(values) - 1) * TICK)
    assert [episode.since for episode in found] == [
        since for _, w, since in expected if w == "fires"
    ]
    over = [now for now, word, _ in expected if word is Notification.RESOLVED]
    assert [episode.ended_at for episode in found if episode.ended_at] == over


@given(RULES, VALUES, st.sets(st.integers(0, 60)))
def test_alert_fires_and_resolves_once_and_repeats_at_interval(rule, values, muted):
    last, at = None, 0.0
    for now, step in evaluate_over_time(rule, values, muted=muted):
        if step.notification is None:
            last = None if step.state.ended_at else last
            continue
        if step.notification is Notification.FIRES:
            assert last is None
        else:
            assert last in (Notification.FIRES, Notification.STILL_FIRES)
        if step.notification is Notification.STILL_FIRES:
            assert rule.repeat_seconds and now - at >= rule.repeat_seconds
        last, at = (None if step.notification is Notification.RESOLVED else step.notification), now


@given(RULES, VALUES)
def test_message_ids_are_unique_and_stable_across_restart(rule, values):
    once, again = (
        [
            message_id("ops", step)
            for _, step in evaluate_over_time(rule, values)
            if step.notification
        ]
        for _ in range(2)
    )
    assert once == again
    assert len(set(once)) == len(once)


@given(RULES, VALUES)
def test_higher_alert_threshold_never_increases_firing_time(rule, values):
    def seconds(threshold):
        now = START + len(values) * TICK
        found = firing_episodes(
            replace(rule, threshold=threshold, clears_at=0.0, for_seconds=0.0), written(values), now
        )
        return sum((episode.ended_at or now) - episode.since for episode in found)

    assert seconds(60.0) <= seconds(40.0)


@given(st.sampled_from(sorted(MEASURES)), st.floats(0, 1e12), st.floats(0, 1e12))
def test_rounding_never_increases_value_and_preserves_order(name, one, other):
    measure = MEASURES[name]
    less, more = sorted([one, other])
    assert 0 <= round_down(measure, less) <= less
    assert round_down(measure, less) <= round_down(measure, more)
    assert round_down(measure, round_down(measure, one)) == round_down(measure, one)
