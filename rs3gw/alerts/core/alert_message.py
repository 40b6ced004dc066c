"""Builds the JSON message about an alert, with its id, its signature and its retry delays.

An alert rule watches one measure. When an alert fires, still fires or is resolved (a `Transition`),
the node sends a message to each "channel", such as a webhook or a mail address. The functions here
are pure, and `alert_delivery` queues and sends their results.
"""

import hashlib
import hmac
from collections.abc import Mapping
from datetime import UTC, datetime
from typing import Any

from cluster.core.diagnoses import PROBLEMS
from rs3gw.alerts.core.alert_rules import Rule
from rs3gw.alerts.core.decisions import AlertState, Notification, Transition

# A message that could not be delivered for this long expires.
RETRY_PERIOD_SECONDS = 86_400.0
# The delay before the first retry. It doubles with each failure, up to `RETRY_SECONDS_MAX`.
RETRY_SECONDS = 15.0
RETRY_SECONDS_MAX = 900.0
# The length of a message's id in hexadecimal digits, which makes 128 bits.
ID_DIGITS = 32
_PREFIXES = {
    Notification.FIRES: "",
    Notification.STILL_FIRES: "Still: ",
    Notification.RESOLVED: "Resolved: ",
}


def alert_text(rule: Rule, state: AlertState, cause: str = "", drive: str = "") -> str:
    """Return the sentence that describes an alert.

    A known `cause` of a connection failure replaces the measure's general description. Otherwise
    `drive`, the name of a failed drive, is appended if it is given.
    """
    if cause in PROBLEMS:
        return f"{state.about} {PROBLEMS[cause]}"
    text = rule.measure_spec.describe(node=state.node, about=state.about, value=state.value)
    return f"{text}: {drive}" if drive else text


def build_message(
    rule: Rule,
    step: Transition,
    origin: Mapping[str, str],
    cause: str = "",
    detail: str = "",
    *,
    drive: str = "",
) -> dict[str, Any]:
    """Return the message about a transition; `origin` says when and where it was written."""
    state, notification = step.state, step.notification or Notification.FIRES
    return {
        "kind": str(notification),
        "text": f"{_PREFIXES[notification]}{alert_text(rule, state, cause, drive)}",
        **origin,
        "alert": {
            "rule": rule.name,
            "title": rule.title,
            "severity": str(rule.severity),
            "node": state.node,
            "about": state.about,
            "cause": cause,
            "detail": detail,
            "measure": rule.measure,
            "value": state.value,
            "unit": str(rule.measure_spec.unit),
            "threshold": rule.threshold,
            "since": iso_time(state.since),
            "ended_at": iso_time(state.ended_at) if state.ended_at else None,
        },
    }


def headline(document: Mapping[str, Any]) -> str:
    """Return a message's text with its region in front, as for the subject of a mail."""
    return f"[{document['region']}] {document['text']}"


def detail_lines(document: Mapping[str, Any]) -> list[str]:
    """Return the lines that a person reads below the headline of a message."""
    alert, lines = document["alert"], []
    if alert is not None:
        lines += [f"{alert['title']} ({alert['severity']}), since {alert['since']}."]
        lines += [alert["detail"]] if alert.get("detail") else []
        lines += [f"It ended at {alert['ended_at']}."] if alert["ended_at"] else []
    return [*lines, f"Reported by {document['node']} in {document['region']}."]


def message_id(channel: str, step: Transition) -> str:
    """Return the id of a message. The same message has the same id on every attempt."""
    state = step.state
    times = (f"{state.since:.3f}", f"{step.notified_before:.3f}")
    parts = (channel, state.rule, state.node, state.about, str(step.notification), *times)
    return hashlib.sha256("\n".join(parts).encode()).hexdigest()[:ID_DIGITS]


def iso_time(at: float) -> str:
    return f"{datetime.fromtimestamp(at, UTC):%Y-%m-%dT%H:%M:%SZ}"


def signature(secret: str, time: str, body: bytes) -> str:
    """Return the HMAC-SHA256 of the time header, a dot and the body."""
    code = hmac.new(secret.encode(), time.encode() + b"." + body, hashlib.sha256)
    return f"v1={code.hexdigest()}"


def retry_seconds(attempts: int) -> float:
    """Return the delay before the next attempt, after `attempts` >= 1 failures in a row."""
    return min(RETRY_SECONDS_MAX, RETRY_SECONDS * 2.0 ** min(attempts - 1, 10))
