"""The built-in alert rules, and which node reports which alert."""

import re
from math import prod

import pytest

from rs3gw.alerts.core.alert_rules import DEFAULTS, validate_rule
from rs3gw.alerts.core.decisions import AlertState, EvaluationInput, Notification, evaluate_rules
from rs3gw.alerts.core.firing_periods import Span
from rs3gw.common.environment.mail_server import mail_server
from rs3gw.common.errors import SettingError
from rs3gw.conditions.core.condition import Unit
from tests.helpers.monitoring import alerts

# Only the web process counts these, or nobody who could tell.
ONLY_PROMETHEUS = {
    "Rs3gwNodeDown",
    "Rs3gwNodeUnconfirmed",
    "Rs3gwConflictResolverFails",
    "Rs3gwRequestsFail",
    "Rs3gwRequestsShed",
    "Rs3gwWritesRefused",
}
SECONDS = {"m": 60, "h": 3600, "d": 86_400}


def test_builtin_rules_match_prometheus_rules():
    theirs = {rule["alert"]: rule for rule in alerts()}
    assert sorted(rule.name for rule in DEFAULTS) == sorted(theirs.keys() - ONLY_PROMETHEUS)
    for rule in DEFAULTS:
        validate_rule(rule)
        other = theirs[rule.name]
        assert other["labels"]["severity"] == rule.severity
        assert int(other["for"][:-1]) * SECONDS[other["for"][-1]] == rule.for_seconds
        if rule.measure_spec.unit is not Unit.STATE:
            [*_, text] = re.findall(r"> ([\d.* ]+)", other["expr"])
            limit = prod(map(float, text.split("*")))
            is_generic = f'id="{rule.measure}"' in other["expr"]
            is_ratio = rule.measure_spec.unit is Unit.PERCENT and not is_generic
            assert limit * (100 if is_ratio else 1) == rule.threshold


def steps_of(node, up, *, states=(), now=1000.0, dead="node-3"):
    """Return the alert steps of a node whose peer has been dead for ten minutes."""
    known = EvaluationInput(
        node=node,
        nodes={*up, dead},
        reports_for_region=node == min(up),
        rules=DEFAULTS,
        with_channels={rule.name for rule in DEFAULTS},
        spans={("node_failed", dead): [Span(now - 600, now, 1.0)]},
        states=states,
    )
    return evaluate_rules(known, now)


def test_dead_node_alert_is_sent_by_one_node_and_not_repeated_after_takeover():
    assert steps_of("node-2", ["node-1", "node-2"]) == []
    [step] = steps_of("node-1", ["node-1", "node-2"])
    assert (step.notification, step.state.about) == (Notification.FIRES, "node-3")
    # The speaker is gone, too, and what it said is known.
    assert steps_of("node-2", ["node-2"], states=[step.state], now=1300.0) == []


def test_alert_of_removed_node_ends_without_notification():
    gone = AlertState(rule="Rs3gwDiskFull", node="node-9", since=1.0, told_at=1.0)
    steps = steps_of("node-1", ["node-1"], states=[gone])
    assert [(step.notification, step.state.node) for step in steps if step.state.ended_at] == [
        (None, "node-9")
    ]


def test_smtp_url_is_parsed_and_password_requires_tls():
    server = mail_server("smtps://olga%40x@mail.example.com", password="pw", sender="a@b")
    assert (server.host, server.port, server.user) == ("mail.example.com", 465, "olga@x")
    assert "pw" not in repr(server)
    for url in ("smtp://mail.example.com", "smtps://olga:pw@mail.example.com", "http://x", "smtp:"):
        with pytest.raises(SettingError) as refused:
            mail_server(url, password="pw", sender="a@b")
        assert ":pw@" not in str(refused.value)
