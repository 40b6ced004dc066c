"""Removes from a rule's status what members of teams must not see: nodes, addresses and errors."""

from dataclasses import replace

from replication.regions.sync_status.core.rule_status import Cause, RuleStatus
from replication.regions.sync_status.undelivered import UndeliveredPage
from rs3gw.people import current_login, members

UNKNOWN = "Some of the figures are unknown. Ask an admin."
REFUSED = "The destination refuses the copies. Ask an admin."
_REASONS = {
    Cause.REFUSED: REFUSED,
    Cause.PARKED: REFUSED,
    Cause.FAILING: "Sending fails, and is tried again. Ask an admin if this lasts.",
    Cause.STOPPED: "Sending is stopped. Ask an admin.",
    Cause.OBJECTS_MISSING: "The destination lacks objects. Ask an admin.",
    Cause.DESTINATION_SILENT: "The destination does not answer.",
    Cause.NODE_SILENT: UNKNOWN,
}


def status_for_caller(status: RuleStatus) -> RuleStatus:
    if not members.is_member(current_login.person()):
        return status
    return replace(
        status,
        reason=_REASONS.get(status.cause, status.reason),
        refusal=status.refusal and REFUSED,
        progress=replace(status.progress, unknown=[UNKNOWN] if status.progress.unknown else []),
    )


def page_for_caller(page: UndeliveredPage) -> UndeliveredPage:
    if not members.is_member(current_login.person()):
        return page
    rows = [
        replace(row, node="", reason=_REASONS.get(Cause(row.cause), row.reason))
        for row in page.results
    ]
    notes = ["The list is incomplete. Ask an admin."] if page.silent_nodes else []
    return replace(
        page,
        status=status_for_caller(page.status),
        results=rows,
        notes=[*notes, *page.notes[len(page.silent_nodes) :]],
        silent_nodes=(),
    )
