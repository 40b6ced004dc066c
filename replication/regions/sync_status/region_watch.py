"""Probes each paired region to see whether it is reachable, and answers its probes.

A probe is a small request that the worker of every node sends at each heartbeat interval, whether
or not a replication rule leads to that region. The result for a region is a `Contact`. The worker
keeps the contacts in a file, from which the web processes read them.

A response also says whether that region reaches this one, so both notice a link that is cut in one
direction. The probe also fetches the sections of that region's status report (`region_reports`).
"""

import logging
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, replace
from functools import partial

from django.conf import settings

from cluster import selectors as cluster
from cluster.core.diagnoses import PROBLEMS, Cause
from cluster.core.node import NodeState
from cluster.errors import PeerError, PeerRefused
from cluster.peer.serving import Caller, serve
from cluster.rpc import start_calls
from cluster.rpc.calls import Replies
from cluster.transport import PeerClient
from replication.log.sending import event_transport, link_breakers
from replication.log.status import link_reports
from replication.models import RegionKind, ReplicationRegion
from replication.regions.region_endpoints import CONTACT, ContactAnswer, ContactQuery
from replication.regions.sending import region_routes
from replication.regions.sync_status import contact_file, region_reports
from replication.regions.sync_status.core.region_contact import (
    Contact,
    ContactState,
    ContactTracker,
)
from replication.repair.healing import body_health
from rs3gw.common import clock, process_state, shared_state
from rs3gw.common.background_tasks import status_socket, task_states
from rs3gw.common.background_tasks.steps import run_steps
from rs3gw.common.background_tasks.task_states import TaskStatus
from rs3gw.common.commit_detection import cached_while_quiet
from rs3gw.common.errors import SealError
from rs3gw.common.prepared_query import prepared
from rs3gw.common.slots import Slot

logger = logging.getLogger(__name__)
TASK_NAME = "replication.tasks.watch_regions"
# The timeout of a probe is this fraction of the heartbeat interval, within the two bounds below.
PROBE_SHARE = 0.6
PROBE_SECONDS_MIN = 1.0
PROBE_SECONDS_MAX = 10.0
# How many seconds the answer to a probe waits to learn whether this node's worker is running.
WORKER_CHECK_SECONDS = 0.3
# Bounds on what another region can make this node store: an error's length, and a node count.
ERROR_CHARS_MAX = 500
NODES_MAX = 10_000
# A region's state is the best state of any of its nodes, in this order.
_BEST_FIRST = (
    ContactState.ANSWERING,
    ContactState.ONE_WAY,
    ContactState.NO_WORKER,
    ContactState.SILENT,
)

# Is called in the worker when contact with a region is lost or regained.
contact_changed: Slot[[], object] = Slot()
_watched = cached_while_quiet(
    prepared(
        ReplicationRegion.objects.filter(kind=RegionKind.RS3GW, is_enabled=True).exclude(
            sealed_pairing_key=""
        )
    )
)
# For each region, the history of its probes, which decides when the region counts as lost.
_trackers: dict[str, ContactTracker] = process_state.resettable({})
# The address of each region that gave the best response in the last round.
_preferred: dict[str, str] = process_state.resettable({})


@dataclass(frozen=True, slots=True)
class WatchReport:
    """The state of each paired region that is not paused.

    Attributes:
        age_seconds: Time since the last round of probes; None if the worker reports none.
        is_stale: Whether the states are too old to be trusted.
    """

    contacts: Mapping[str, Contact]
    age_seconds: float | None = None
    is_stale: bool = False

    def is_awaited(self, region: str) -> bool:
        """Return whether the worker is probing a region, but has no result since it started."""
        return self.age_seconds is not None and self.contacts[region].state is ContactState.UNKNOWN


def contacts() -> dict[str, Contact]:
    """Return the last known state of each paired region that is not paused."""
    names = [region.name for region in _watched()]
    stored = contact_file.read_contacts() if names else {}
    return {name: stored.get(name, Contact()) for name in names}


def contact_report(tasks: Sequence[TaskStatus] | None = None) -> WatchReport:
    """Return the state of each region, and how old the states are.

    Args:
        tasks: The statuses of this node's background tasks, if the caller has read them already.
    """
    known = contacts()
    if not known:
        return WatchReport({})
    tasks = task_states.local_statuses() if tasks is None else tasks
    ran_at = next((task.last_run_at for task in tasks if task.name == TASK_NAME), None)
    if ran_at is None:
        return WatchReport(known, None, is_stale=shared_state.has_supervisor())
    age_seconds = max(0.0, clock.now() - ran_at.timestamp())
    limit = settings.RS3GW_HEARTBEAT_TIMEOUT_SECONDS + settings.RS3GW_HEARTBEAT_INTERVAL_SECONDS
    return WatchReport(known, age_seconds, is_stale=age_seconds > limit)


def probe_regions() -> bool:
    """Probe all regions once and store their states; return whether there is any such region."""
    regions, stored, started = _watched(), contact_file.read_contacts(), clock.monotonic()
    trackers = {}
    results, deliveries = _probe(regions)
    for name, probed in results.items():
        tracker = _trackers.get(name) or ContactTracker.after_start(
            stored.get(name, Contact()), started
        )
        trackers[name] = tracker.after_round(
            probed,
            now=clock.monotonic(),
            now_ms=clock.now_ms(),
            timeout_seconds=settings.RS3GW_HEARTBEAT_TIMEOUT_SECONDS,
        )
    _trackers.clear()
    _trackers.update(trackers)
    current = {name: tracker.contact for name, tracker in trackers.items()}
    if current != stored:
        contact_file.write_contacts(current)
        _react_to_changes(stored, current)
    answering = (name for name, one in results.items() if one.state is not ContactState.SILENT)
    run_steps(*deliveries, *(partial(link_breakers.on_region_answered, name) for name in answering))
    return bool(regions)


def _react_to_changes(former: Mapping[str, Contact], current: Mapping[str, Contact]) -> None:
    """Log new problems, resume sending to regions that are back, and call `contact_changed`."""
    for name, contact in current.items():
        if contact.error and contact != former.get(name):
            logger.warning("%s %s: %s", name, contact.problem, contact.error)
    were_lost = {name for name, contact in former.items() if contact.is_lost}
    for name in were_lost & current.keys():
        if current[name].state is not ContactState.SILENT:
            # After a long outage, the lanes would back off for several more minutes.
            link_breakers.probe_soon(link_breakers.region_key(name))
    if were_lost != {name for name, contact in current.items() if contact.is_lost}:
        contact_changed()


def _probe(
    regions: Sequence[ReplicationRegion],
) -> tuple[dict[str, Contact], list[Callable[[], None]]]:
    """Probe the regions; return each one's contact, and functions that apply the received reports.

    The node that answered last is asked first, with the sections that are due. If that shows a
    problem, all nodes are asked without sections, so that a slow section cannot make the region
    count as lost.
    """
    clients = {region.name: _region_node_clients(region) for region in regions}
    first = {
        name: [client for client in group if client.name == _preferred.get(name)]
        for name, group in clients.items()
    }
    queries = {name: region_reports.query_for(name) for name, group in first.items() if group}
    results, answers = _probe_each_region(first, queries)
    deliveries: list[Callable[[], None]] = [
        partial(region_reports.receive, name, query, answers[client.name])
        for name, query in queries.items()
        for client in first[name]
        if client.name in answers
    ]
    troubled = {name: clients[name] for name in clients if results[name].is_lost}
    return results | _probe_each_region(troubled, {})[0], deliveries


def paired_nodes() -> list[PeerClient]:
    """Return a client for each node of all paired regions that are not paused."""
    return [client for region in _watched() for client in _region_node_clients(region)]


def _region_node_clients(region: ReplicationRegion) -> list[PeerClient]:
    """Return a client for each address of a region; none if its key cannot be decrypted."""
    try:
        return list(event_transport.peer_clients(region_routes.region_destination(region)))
    except SealError:
        return []


def _probe_each_region(
    clients: Mapping[str, Sequence[PeerClient]], queries: Mapping[str, ContactQuery]
) -> tuple[dict[str, Contact], dict[str, ContactAnswer]]:
    """Probe the given nodes at once; return each region's best contact, and answers by address.

    The best address of each region is remembered in `_preferred`.
    """
    requests = [(one, queries.get(name, {})) for name, group in clients.items() for one in group]
    seconds = PROBE_SHARE * settings.RS3GW_HEARTBEAT_INTERVAL_SECONDS
    seconds = min(PROBE_SECONDS_MAX, max(PROBE_SECONDS_MIN, seconds))
    replies: Replies[ContactAnswer] = Replies()
    if requests:
        replies = start_calls(CONTACT, requests, timeout_seconds=seconds).wait()
    by_address = {name: _contact_from_error(error) for name, error in replies.errors.items()}
    by_address |= {name: _contact_from_response(one) for name, one in replies.answers.items()}
    results = {}
    for name, group in clients.items():
        responses = [(by_address[client.name], client.name) for client in group]
        no_key = Contact(state=ContactState.SILENT, error=SealError().message, cause=Cause.KEY)
        results[name], address = min(
            responses,
            key=lambda one: (_BEST_FIRST.index(one[0].state), not one[0].is_cut_off),
            default=(no_key, ""),
        )
        _preferred[name] = address if address in replies.answers else ""
    return results, replies.answers


def _contact_from_error(error: PeerError) -> Contact:
    """Return the contact with a node whose probe has failed."""
    text = error.message[:ERROR_CHARS_MAX]
    if isinstance(error, PeerRefused) and not error.advice:
        text = f"{text.rstrip('.')}. Test the connection on the region's page."
    return Contact(state=ContactState.SILENT, error=text, cause=error.cause or "")


def _contact_from_response(answer: ContactAnswer) -> Contact:
    """Return the contact with a node that has answered, and note what the node reports."""
    nodes_up, nodes = (min(NODES_MAX, max(0, count)) for count in answer["nodes"])
    contact = Contact(
        has_paused=answer["has_paused"],
        has_objects_at_risk=answer["has_objects_at_risk"],
        has_parked_changes=answer["has_parked_changes"],
        nodes_up=min(nodes_up, nodes),
        nodes=nodes,
    )
    if not answer["has_worker"]:
        return replace(contact, state=ContactState.NO_WORKER)
    if answer["reaches_caller"]:
        return replace(contact, state=ContactState.ANSWERING)
    if (cause := answer["failure_cause"]) in PROBLEMS:
        error = "Its requests to this region fail. Its overview says what to do."
        contact = replace(contact, cause=cause, error=error)
    return replace(contact, state=ContactState.ONE_WAY)


@serve(CONTACT)
def handle_probe(caller: Caller, query: ContactQuery) -> ContactAnswer:
    """Answer a paired region's probe with this region's health and the requested sections."""
    contact, members = contacts().get(caller.region), cluster.members()
    return {
        "reaches_caller": contact is None or contact.state is not ContactState.SILENT,
        "failure_cause": contact.cause if contact else "",
        "has_paused": contact is None,
        "has_worker": status_socket.is_role_running(
            status_socket.Role.SCHEDULER, WORKER_CHECK_SECONDS
        ),
        "nodes": (sum(node.state != NodeState.FAILED for node in members), len(members)),
        "has_objects_at_risk": body_health.has_objects_at_risk(),
        "has_parked_changes": link_reports.has_parked_changes_for(caller.region),
        "sections": region_reports.produce(caller.region, query),
    }
