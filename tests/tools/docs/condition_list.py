"""The table of conditions, and Prometheus rules and runbooks for alerts without written ones."""

import json
import re

from rs3gw.conditions.core.condition import LEVELS, Alert, Condition, Unit
from rs3gw.conditions.core.declared import CONDITIONS
from tests.tools.docs.generated_parts import MANUAL, PART, PROMETHEUS_RULES, table

RULE = """\
      - alert: {alert.name}
        expr: {series} > {alert.threshold:.0f}
        for: {minutes:.0f}m
        labels: {{ severity: {alert.severity} }}
        annotations:
          summary: {summary}
          runbook: docs/alerts.md#{anchor}"""


def render(part: str) -> str:
    if part == "table":
        header = ["`id`", "Level", "Says", "Its alert, or what to do"]
        return table(header, map(_row, CONDITIONS.values()))
    if part == "runbooks":
        return "\n\n".join(
            f"### {alert.name}\n\n{_sentence(one)}.\n\n- {one.advice}"
            for one, alert in _unwritten((MANUAL / "alerts.md").read_text(encoding="utf-8"))
        )
    rules = (_rule(*pair) for pair in _unwritten(PROMETHEUS_RULES.read_text(encoding="utf-8")))
    return "\n".join(["# These read the findings, as the nodes' own alerts do.", *rules])


def _unwritten(text: str) -> list[tuple[Condition, Alert]]:
    written = re.findall(r"(?:###|- alert:) (\w+)", PART.sub("", text))
    pairs = ((one, alert) for one in CONDITIONS.values() for alert in one.alerts)
    return [(one, alert) for one, alert in pairs if alert.name not in written]


def _sentence(one: Condition) -> str:
    value = {Unit.SECONDS: "*time*", Unit.PERCENT: "*n* %"}.get(one.unit, "*n*")
    return one.sentence.format(node="*node*", about=f"*{one.subject}*", value=value)


def _row(one: Condition) -> list[str]:
    links = ", ".join(f"[{alert.name}](../alerts.md#{alert.name.lower()})" for alert in one.alerts)
    reason = one.why_no_alert and f"No alert: {one.why_no_alert}"
    advice = links or f"{one.advice} {reason}".strip()
    return [f"`{one.id}`", LEVELS[one.tone], _sentence(one), advice]


def _rule(one: Condition, alert: Alert) -> str:
    series = f'rs3gw_condition_value{{id="{one.id}"}}'
    summary = one.sentence.format(
        node="{{ $labels.instance }}", about="{{ $labels.subject }}", value="{{ $value }}"
    )
    return RULE.format(
        alert=alert,
        series=f"max without (instance) ({series})" if one.is_of_region else series,
        minutes=alert.for_seconds / 60,
        summary=json.dumps(f"{summary}.", ensure_ascii=False),
        anchor=alert.name.lower(),
    )
