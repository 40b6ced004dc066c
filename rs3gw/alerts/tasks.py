"""Scheduled tasks of alerts."""

import logging
from collections.abc import Mapping

from django.db import Error as DatabaseError

from cluster import selectors as cluster
from replication.log.status import member_progress
from replication.regions.agreed import mirror_terms
from replication.regions.copying import job_scheduler
from replication.regions.sync_status import region_watch
from rs3gw.alerts import (
    alert_delivery,
    alert_registers,
    channel_list,
    mail,
    measuring,
    mirror_channels,
    selectors,
    unstored_alerts,
)
from rs3gw.alerts.core.alert_rules import Rule
from rs3gw.alerts.core.channel_choice import Channel, channels_for_rule
from rs3gw.alerts.core.decisions import AlertState, EvaluationInput, Key, evaluate_rules
from rs3gw.alerts.core.firing_periods import CLEAR_DELAY_SECONDS, GAP_SECONDS
from rs3gw.common import clock, identity, write_failures
from rs3gw.common.background_tasks import run_records
from rs3gw.common.background_tasks.declarations import Every, background_task
from rs3gw.common.background_tasks.next_run import AGAIN, IDLE, NextRun
from rs3gw.common.background_tasks.steps import run_steps
from rs3gw.common.commit_detection import cached_while_quiet
from rs3gw.common.errors import Rs3gwError

logger = logging.getLogger(__name__)
WATCH_HANGS_AFTER_SECONDS = 60.0
_share_mail_server = cached_while_quiet(mail.share_local_smtp_server)
_origin = cached_while_quiet(alert_delivery.node_fields)


@cached_while_quiet
def _rules_channels_and_alerts() -> tuple[list[Rule], list[Channel], list[AlertState]]:
    return selectors.rules(), channel_list.all_channels(), selectors.firing_states()


@background_task(
    "rs3gw.alerts.tasks.watch",
    Every(15.0, "watch-for-alerts"),
    hangs_after_seconds=WATCH_HANGS_AFTER_SECONDS,
)
def watch(**_: object) -> NextRun:
    """Evaluate the alert rules, and share this node's mail server with the other nodes."""
    run_steps(_evaluate_even_without_database, _share_mail_server)
    return AGAIN


def _evaluate_even_without_database() -> None:
    try:
        rules, _, firing = _rules_channels_and_alerts()
        unstored_alerts.remember(rules, _channels_by_rule(), firing, _origin())
        _measure_and_evaluate()
    except DatabaseError, OSError:
        write_failures.suspect()
        if unstored_alerts.KEY in measuring.measure_in_memory():
            unstored_alerts.send(clock.now())
        raise


def _measure_and_evaluate() -> None:
    try:
        values = measuring.measure_all()
    except Exception:
        _evaluate_last_values()
        raise
    _evaluate(values)


def _evaluate_last_values() -> None:
    """Alert about tasks while measuring fails or hangs; other values stay, so no alert ends."""
    last = measuring.current_values()
    kept = {key: last[key] for key in last if key[0] not in measuring.MEASURES_IN_MEMORY}
    _evaluate(kept | measuring.measure_in_memory())


def _evaluate(values: Mapping[Key, float]) -> None:
    now = clock.now()
    measuring.store_readings(values, now, _rules_channels_and_alerts()[0])
    unstored_alerts.store()
    listeners = _channels_by_rule()
    facts = _evaluation_input(values, {name for name in listeners if listeners[name]}, now)
    rules = {rule.name: rule for rule in facts.rules}
    for step in evaluate_rules(facts, now):
        if step.notification is not None:
            rule = rules[step.state.rule]
            alert_delivery.enqueue(rule, step, listeners.get(rule.name, []), now)
        try:
            alert_registers.put_alert_state(step.state)
        except Rs3gwError as error:
            # The next round decides the same again, and its message has the same id.
            logger.warning("an alert cannot be replicated now: %s", error.message)


@background_task("rs3gw.alerts.tasks.send", Every(15.0, "send-alerts"))
def send(**_: object) -> NextRun:
    """Send waiting alerts to their channels."""
    run_steps(_evaluate_if_measuring_hangs, lambda: alert_delivery.send_pending(clock.now()))
    return AGAIN


def _evaluate_if_measuring_hangs() -> None:
    runs = run_records.reports().get(watch.name)
    if runs is not None and (runs.running_seconds or 0.0) > WATCH_HANGS_AFTER_SECONDS:
        _evaluate_last_values()


@background_task("rs3gw.alerts.tasks.send_borrowed", Every(15.0, "send-borrowed-alerts"))
def send_borrowed(**_: object) -> NextRun:
    """Send waiting alerts to the channels of a mirror's other region.

    It is a task of its own, so that slow channels of that region delay no others.
    """
    alert_delivery.send_pending(clock.now(), is_borrowed=True)
    return AGAIN if mirror_terms.active_mirrors() else IDLE


@background_task("rs3gw.alerts.tasks.exchange_channels", Every(5.0, "exchange-alert-channels"))
def exchange_channels(**_: object) -> NextRun:
    """Fetch the alert channels of a mirror's other region, to report when that region is lost."""
    is_assigned = job_scheduler.is_assigned_to_this_node("mirrors")
    accepted = [one for one in mirror_terms.active_mirrors() if one.origin == one.region]
    if is_assigned and member_progress.is_active_member() and not cluster.write_refusal_reason():
        mirror_channels.settle_ended_mirrors()
        for mirror in accepted:
            mirror_channels.exchange(mirror)
    return AGAIN if accepted else IDLE


def _channels_by_rule() -> dict[str, list[Channel]]:
    rules, channels, _ = _rules_channels_and_alerts()
    lost = {name for name, contact in region_watch.contacts().items() if contact.is_lost}
    return {rule.name: channels_for_rule(rule, channels, lost) for rule in rules}


def _evaluation_input(
    values: Mapping[Key, float], with_channels: set[str], now: float
) -> EvaluationInput:
    """Return the input of `evaluate_rules`. History is read only for rules that may fire or end."""
    rules, _, firing = _rules_channels_and_alerts()
    own_id = identity.load().node_id
    names = {state.rule for state in firing}
    for (measure, _), value in values.items():
        names.update(r.name for r in rules if r.measure == measure and value > r.threshold)
    relevant = [rule for rule in rules if rule.name in names]
    longest = max((rule.for_seconds for rule in relevant), default=0.0)
    since = now - longest - CLEAR_DELAY_SECONDS - GAP_SECONDS
    return EvaluationInput(
        node=own_id,
        nodes={node.node_id for node in cluster.members()},
        reports_for_region=_reports_for_region(
            own_id, is_needed=any(rule.measure_spec.is_of_region for rule in relevant)
        ),
        rules=rules,
        with_channels=with_channels,
        spans=measuring.load_reading_history({rule.measure for rule in relevant}, since=since),
        states=firing,
    )


def _reports_for_region(own_id: str, *, is_needed: bool) -> bool:
    """Return whether no node whose name sorts earlier is able to send the region's alerts.

    A node whose worker is down still counts as up, so it is asked, but only during such an alert.
    """
    earlier = sorted(node.node_id for node in cluster.routable() if node.node_id < own_id)
    return all(is_needed and measuring.is_worker_down(node_id) for node_id in earlier)
