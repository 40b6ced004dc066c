"""The assessment as the worker runs it for alerts and for the other members.

It runs all the time, so it reads the database only if the answer can have changed.
"""

from collections.abc import Iterator, Sequence

from replication.regions.sync_status import region_watch, topology
from replication.regions.sync_status.core.region_contact import Contact
from replication.repair.protection import protection_status
from rs3gw.common import identity
from rs3gw.common.background_tasks import task_states
from rs3gw.common.commit_detection import cached_while_quiet
from rs3gw.conditions.core import declared
from rs3gw.conditions.core.condition import Finding, Unit
from rs3gw.conditions.findings import assessment
from rs3gw.conditions.findings.machine_findings import machine_findings, write_findings
from rs3gw.conditions.findings.protection_findings import protection_findings
from rs3gw.conditions.findings.task_findings import task_findings
from rs3gw.monitoring import member_findings, task_list

MEMBERS_ASKED_MAX = 3


def current() -> list[Finding]:
    """Return this node's findings, and what only other members find about the region."""
    node, contacts = identity.load().node_id, tuple(region_watch.contacts().items())
    # Contacts and reported links change without a commit, so they are the key of the cache.
    links = repr([report.links for report in topology.all_link_reports()])
    found = [*_stored(contacts, links), *machine_findings(), *_task_findings(), *_stopped_workers()]
    found += protection_findings(protection_status.current())
    found = [finding.found_by(node) for finding in found]
    member_findings.announce(found)
    return [*found, *member_findings.news(found, is_of_region=True)]


def in_memory() -> list[Finding]:
    """Return the findings that need no database."""
    found = [*write_findings(), *_task_findings()]
    return [one.found_by(identity.load().node_id) for one in found]


def _task_findings() -> Iterator[Finding]:
    tasks = task_states.local_statuses()
    # The scheduler runs this, so it is not stopped; it has only failed to report.
    if not task_states.is_scheduler_stopped(tasks):
        yield from task_findings(tasks, reports_stopped=True)


def _read_stored(contacts: tuple[tuple[str, Contact], ...], _links: str) -> list[Finding]:
    facts = assessment.read_facts([], region_watch.WatchReport(dict(contacts)))
    # To be sure of these two takes a request, which the overview and `_stopped_workers` make.
    unsure = (declared.NO_REMOTE_COPY, declared.WORKER_DOWN)
    return [one for one in assessment.stored_findings(facts) if one.condition not in unsure]


def _are_lasting(findings: Sequence[Finding]) -> bool:
    present = (one.condition for one in findings if one.value)
    return not any(one.changes_with_time or one.unit is Unit.SECONDS for one in present)


_stored = cached_while_quiet(_read_stored, is_lasting=_are_lasting)


def _stopped_workers() -> Iterator[Finding]:
    for name in member_findings.silent_nodes()[:MEMBERS_ASKED_MAX]:
        if task_list.is_worker_down(name):
            yield declared.WORKER_DOWN.finding(about=name)
