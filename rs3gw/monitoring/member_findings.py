"""Tells the other members what this node finds, so that all give the same verdict.

Gossip carries the worker's last findings, and they stay in memory. A member is asked only if it has
fallen silent, or has reported something that this node does not see and that may have ended.
"""

import math
from collections.abc import Iterable, Sequence
from dataclasses import replace
from itertools import islice
from typing import Literal, TypedDict

from cluster import selectors as cluster
from cluster.core.node import NodeInfo, NodeState
from cluster.peer.serving import Caller, serve
from cluster.reports import Section, always
from cluster.rpc import EMPTY, Endpoint, call_many, json_of
from rs3gw.common import identity, live_columns
from rs3gw.common.json_codec import Amount, Text
from rs3gw.common.slots import Slot
from rs3gw.common.web.buttons import Button
from rs3gw.conditions.core import finding_lists
from rs3gw.conditions.core.condition import Condition, Finding
from rs3gw.conditions.core.declared import CONDITIONS, WORKER_DOWN

FINDINGS_MAX = 20
SUBJECTS_MAX = 20
TEXT_CHARS_MAX = 600
MEMBERS_ASKED_MAX = 8
# Gossip repeats an unchanged report every 10 seconds.
SILENT_AFTER_SECONDS = 30.0
_ANNOUNCED = "findings"
own_findings: Slot[[], Iterable[Finding]] = Slot()


class ReportedFinding(TypedDict):
    id: Text
    tone: Literal["bad", "warn"]
    values: dict[Text, Amount]
    headline: Text
    detail: Text


Report = list[ReportedFinding]
#: Answers the warnings and critical findings that this node has now.
FINDINGS = Endpoint(
    "GET", "/_cluster/findings", request=EMPTY, answer=json_of(Report), timeout_seconds=2.0
)


@serve(FINDINGS)
def handle_findings_request(caller: Caller, request: None) -> Report:
    """Return the problems that this node finds now."""
    return _report_of(own_findings())


def _report_of(findings: Iterable[Finding]) -> Report:
    node = identity.load().node_id
    own = finding_lists.worst_first(one for one in findings if one.is_problem and one.node == node)
    # What every node finds, such as many full quotas, must not crowd out the rest.
    first_of_each = {one.id: one for one in reversed(own)}
    own.sort(key=lambda one: one is not first_of_each[one.id])
    return [
        ReportedFinding(
            id=one.id,
            tone="bad" if one.tone == "bad" else "warn",
            values={name: max(0.0, one.values[name]) for name in islice(one.values, SUBJECTS_MAX)},
            headline=one.headline[:TEXT_CHARS_MAX],
            detail=one.detail[:TEXT_CHARS_MAX],
        )
        for one in own[:FINDINGS_MAX]
    ]


def announce(findings: Iterable[Finding]) -> None:
    """Let gossip send these findings from now on."""
    live_columns.keep_value(_ANNOUNCED, _report_of(findings))


def _announced() -> Report:
    """Return the findings that this node has last announced."""
    return live_columns.find_value(_ANNOUNCED, asks_others=False) or []


SECTION = Section("findings", Report, for_members=_announced, is_kept=True, is_urgent=always)


def _last_reports() -> list[tuple[NodeInfo, float, Report | None]]:
    """Return each member that is up, the age of its last report in seconds, and that report."""
    up = [node for node in cluster.members() if not node.is_self and node.state != NodeState.FAILED]
    received = ((node, SECTION.received(node.node_id)) for node in up)
    return [(node, last.age_seconds, last.value) for node, last in received]


def reporting_nodes() -> list[str]:
    """Return the names of the other members that are up and have sent their findings."""
    return [node.node_id for node, _, report in _last_reports() if report is not None]


def silent_nodes() -> list[str]:
    """Return the members that are up but have not reported lately, the longest silent first."""
    ages = {one.node_id: age for one, age, _ in _last_reports() if one.state == NodeState.ACTIVE}
    return sorted((n for n in ages if ages[n] > SILENT_AFTER_SECONDS), key=lambda n: -ages[n])


def news(known: Sequence[Finding], *, is_of_region: bool = False) -> list[Finding]:
    """Return what other members find and this node does not; optionally only about the region."""
    known = [one for one in known if one.is_problem]
    # A worker that is down does not withdraw its last report.
    stopped = {name for one in known if one.condition is WORKER_DOWN for name in one.subjects}
    heard = [one for one in _last_reports() if one[1] < math.inf and one[0].node_id not in stopped]
    recent = [(node, (report or [])[:FINDINGS_MAX]) for node, _, report in heard]
    # A node whose database takes no writes cannot gossip, but it still answers.
    silent = [node for node, age, _ in heard if age > SILENT_AFTER_SECONDS and not is_of_region]

    def unknown(node: NodeInfo, report: Report) -> list[Finding]:
        found = (_finding_of(node, one) for one in report)
        wanted = (one for one in found if one.condition.is_of_region or not is_of_region)
        return finding_lists.news(wanted, known)

    asked = [node for node, report in recent if unknown(node, report)]
    asked += [node for node in silent if node not in asked and node.state == NodeState.ACTIVE]
    if not asked:
        return []
    fresh = call_many(asked[:MEMBERS_ASKED_MAX], FINDINGS, None).answers
    found = (one for node, last in recent for one in unknown(node, fresh.get(node.node_id, last)))
    return finding_lists.news(found, ())


def _finding_of(node: NodeInfo, reported: ReportedFinding) -> Finding:
    name, headline = node.node_id, reported["headline"]
    # A later release may know more conditions.
    condition = CONDITIONS.get(reported["id"]) or Condition(
        id=reported["id"], tone="info", sentence="", advice=""
    )
    finding = condition.finding(
        headline if name in headline.split() else f"{name} reports: {headline}",
        advice=reported["detail"],
        buttons=[Button(f"Open {name}", "admin:node-overview", node=name)],
    )
    return replace(finding, tone=reported["tone"], values=reported["values"], node=name)
