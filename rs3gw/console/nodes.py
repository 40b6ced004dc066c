"""The page "Nodes": their state, approval of new ones, and draining or removing them."""

import os
import shlex
from collections.abc import Callable, Sequence
from dataclasses import dataclass

from django.conf import settings
from django.contrib import messages
from django.contrib.auth.decorators import permission_required
from django.core.exceptions import PermissionDenied
from django.http import Http404, HttpRequest, HttpResponse
from django.shortcuts import redirect
from django.views.decorators.http import require_POST

from cluster import conf, selectors
from cluster.core.node import Lifecycle, Liveness, NodeInfo
from cluster.core.voting_sets import majority
from cluster.models import PeerView
from cluster.services import (
    foreign_seeds,
    join_tokens,
    leave_progress,
    leaving,
    reachability,
    secret_rotation,
)
from replication.log.status import failures
from replication.log.writes import durability_report
from replication.regions.outages import node_removal
from replication.regions.outages.core.removal_effects import Step
from replication.repair.core import plan_texts
from replication.repair.healing import audits
from replication.repair.placement import move_previews, node_maintenance, scheme_notices
from replication.repair.protection import member_drives, region_answers
from rs3gw.backup_status import index_copies
from rs3gw.bodies import body_holders
from rs3gw.bodies.core import piece_room
from rs3gw.bodies.core.body_placement import Plan
from rs3gw.common import clock
from rs3gw.common.environment import systemd_node
from rs3gw.common.units import format_duration
from rs3gw.common.web import row_ids
from rs3gw.common.web.buttons import Button, changelist_button
from rs3gw.common.web.pages import errors_as_messages, page, respond
from rs3gw.conditions.findings.disk_findings import failed_disk_counts
from rs3gw.console.tiles import Tile
from rs3gw.monitoring.core.state_facts import NodeFacts
from rs3gw.monitoring.link_and_node_states import Disk, node_disk_space, node_facts
from rs3gw.storage.disks import disk_list
from rs3gw.storage.selectors import total_usage

PERMISSIONS = dict.fromkeys(Step, "cluster.change_node") | {
    Step.REBUILD: "replication.change_healingjob"
}
LABELS = {
    Step.LEAVE: "Drain",
    Step.RESUME: "Resume",
    Step.REBUILD: "Rebuild",
    Step.REMOVE: "Remove",
}
CONFIRMATION_TITLES = {
    Step.LEAVE: "Let {} leave the cluster?",
    Step.RESUME: "Keep {} in the cluster?",
    Step.REBUILD: "Copy missing objects to {}?",
    Step.REMOVE: "Remove {} from the cluster?",
}
SUCCESS_MESSAGES = {
    Step.LEAVE: "{} is leaving the cluster. You can resume it until it has left.",
    Step.RESUME: "Cancelled: {} stays in the cluster.",
    Step.REBUILD: "Looking for objects that {} is missing. See Running work for the progress.",
    Step.REMOVE: "Removed {} from the cluster.",
}
MORE_PAGES = (
    Button("Replace a disk, back up, upgrade", "admin:maintenance"),
    Button("Placement", "admin:placement"),
    Button("What if a node fails?", "admin:outage"),
    changelist_button("Node details and cluster secret", "cluster_node"),
    changelist_button("Join tokens", "cluster_jointoken"),
    changelist_button("State history", "cluster_nodetransition"),
    changelist_button("Removed nodes", "cluster_removednode"),
)
JOIN_ACTIONS: dict[str, tuple[Callable[..., object], str]] = {
    "approve": (join_tokens.approve, "The node is approved and joins within a few seconds."),
    "refuse": (join_tokens.refuse, "The node was refused, and its token no longer works."),
}


@dataclass(frozen=True, slots=True)
class Label:
    text: str
    tone: str = "off"


@dataclass(frozen=True, slots=True, kw_only=True)
class NodeRow:
    """A node on the page.

    Attributes:
        row_id: How the admin addresses its row; None before the first start.
        disk: None until the node has reported it.
        neighbour_count: The other nodes that draw on the same free space.
        share_percent: Share of all objects that it stores; None if it stores none.
        note: What it is doing now, "" for nothing special.
    """

    node: NodeFacts
    row_id: str | None
    disk: Disk | None
    neighbour_count: int
    failed_disks: int
    share_percent: float | None
    share_bytes: int
    reachable: Label
    if_it_fails: Label
    note: str
    buttons: list[Button]


@page("nodes/", "nodes")
@permission_required("cluster.view_node", raise_exception=True)
def nodes_page(request: HttpRequest) -> HttpResponse:
    plan, rows = body_holders.current_plan(), _node_rows()
    warnings = [
        selectors.write_refusal_reason(),
        *foreign_seeds.seed_warnings(),
        plan.withheld,
        secret_rotation.status_text(),
    ]
    context = {
        "title": "Nodes",
        "tiles": [
            _nodes_up_tile(rows),
            quorum_tile(),
            _replication_factor_tile(plan),
            _disk_tile(rows),
        ],
        "rows": rows,
        **region_answers.current(),
        "write_advice": durability_report.current().advice,
        "newcomers": join_tokens.waiting_tokens(),
        # A function, which the template calls only while a new node waits for approval.
        "join_notice": scheme_notices.for_any_join,
        "warnings": list(filter(None, warnings)),
        "is_alone": not conf.is_enabled(),
        "more": MORE_PAGES,
    }
    return respond(
        request, "console/nodes.html", context, live=("fleet", "newcomers", "nodes", "answers")
    )


@page("nodes/maintenance/", "maintenance")
def maintenance_page(request: HttpRequest) -> HttpResponse:
    """Show the steps that are done on a node's own machine."""
    # There, root's commands run as the service's user, who cannot use root's folder.
    is_service = os.access(systemd_node.SETTINGS, os.R_OK)
    context = {
        "title": "Replace a disk, back up, upgrade",
        "nodes": node_facts(selectors.members()),
        "has_index_on_disks": bool(index_copies.wanted_count()),
        "data_dir": settings.RS3GW_DATA_DIR,
        "disk_paths": ",".join(shlex.quote(d.path) for d in disk_list.all_disks() if d.path),
        "is_service": is_service,
        "key_file": systemd_node.SETTINGS.with_name("backup.key") if is_service else "backup.key",
    }
    return respond(request, "console/maintenance.html", context)


def _node_rows() -> list[NodeRow]:
    """Return the nodes as this one knows them, in a constant number of queries."""
    members = selectors.members()
    names, views = reachability.reachability_matrix()
    by_name = {node.node_id: node for node in members}
    shares = move_previews.shares_of(body_holders.current_plan())
    _, total_bytes = total_usage()
    db_rows, failed_disks = selectors.snapshot().rows, failed_disk_counts()
    sharing, rows = member_drives.current(), []
    for facts in node_facts(members, evicted=failures.evicted_nodes()):
        node, share = by_name[facts.node_id], shares.get(facts.node_id, 0.0)
        row = NodeRow(
            node=facts,
            row_id=row_ids.id_from([node.node_id]) if node.node_id in db_rows else None,
            disk=node_disk_space(node),
            neighbour_count=len(sharing.neighbours_of(node.node_id)),
            failed_disks=failed_disks.get(node.node_id, 0),
            share_percent=100 * min(1, share) if share else None,
            share_bytes=int(share * total_bytes),
            reachable=_reachability_label(
                [one for one in views if one.node_id == node.node_id], len(names)
            ),
            if_it_fails=_failure_impact_label(node),
            note=_activity_note(node),
            buttons=_node_buttons(node),
        )
        rows.append(row)
    # Sort by id alone. Behind a load balancer, each refresh may come from another node, and the
    # buttons must stay in their places.
    return sorted(rows, key=lambda row: row.node.node_id)


def _reachability_label(reported: Sequence[PeerView], nodes: int) -> Label:
    if not reported or nodes < 2:
        return Label("–")
    cut_off = [
        view.observer for view in reported if view.liveness != Liveness.ALIVE or not view.reaches
    ]
    if not cut_off:
        return Label("by all" if len(reported) > 1 else f"by {reported[0].observer}", "ok")
    if len(cut_off) == len(reported):
        return Label("by no node", "bad")
    more = f" and {len(cut_off) - 2} more" if len(cut_off) > 2 else ""
    return Label(f"not by {', '.join(cut_off[:2])}{more}", "warn")


def _failure_impact_label(node: NodeInfo) -> Label:
    snapshot = selectors.snapshot()
    reached = {other.node_id for other in snapshot.routable}
    if node.node_id not in reached:
        return Label("–")
    if len(snapshot.members) == 1:
        return Label("Quorum writes stop", "warn")
    if snapshot.electorate.is_reached(reached - {node.node_id}):
        return Label("Majority remains", "ok")
    return Label("No majority", "warn")


def _activity_note(node: NodeInfo) -> str:
    if node.is_self and node.lifecycle == Lifecycle.LEAVING:
        run = leave_progress.unfinished_run()
        return "" if run is None else f"{run.step}: {run.done:,} of {run.total:,}"
    if node.waits_because:
        return node.waits_because
    if maintenance := node_maintenance.current().get(node.node_id):
        left = format_duration((maintenance.ends_at - clock.utcnow()).total_seconds())
        return f"Under maintenance for another {left}: its copies are not rebuilt."
    row, plan = selectors.snapshot().rows.get(node.node_id), body_holders.current_plan()
    if node.liveness != Liveness.FAILED or row is None or not node.is_member:
        return ""
    if plan.protection and any(piece_room.lack(plan.protection, [node.node_id], is_coded=True)):
        return "The other nodes cannot take all its pieces. Start, replace or remove it."
    if node.node_id in plan.given_up:
        return "Its copies are being rebuilt on the other nodes."
    down_seconds = (clock.utcnow() - row.state_changed_at).total_seconds()
    left_seconds = settings.RS3GW_REBUILD_AFTER_SECONDS - down_seconds
    others = sum(m.weight > 0 for m in plan.members if m.node_id != node.node_id)
    if left_seconds <= 0 or others < (body_holders.replication_factor() or others + 1):
        return ""
    return (
        f"If it is not back within {format_duration(left_seconds)}, the other nodes rebuild its "
        "copies."
    )


def _node_buttons(node: NodeInfo) -> list[Button]:
    buttons = [
        Button(
            LABELS[step],
            "admin:node-step",
            args=(node.node_id, step.value),
            permission=PERMISSIONS[step],
            # A removal runs on another node. All other steps run on the node that they concern.
            node="" if step is Step.REMOVE else node.node_id,
        )
        for step in node_removal.offered_steps(node)
    ]
    if selectors.peers():
        buttons.append(
            Button(
                "Maintenance",
                "admin:node-maintenance",
                args=(node.node_id,),
                permission="cluster.change_node",
            )
        )
    if node.liveness != Liveness.FAILED:
        buttons.append(Button("Disks", "admin:disks", node=node.node_id))
    return buttons


def _nodes_up_tile(rows: Sequence[NodeRow]) -> Tile:
    down = [row.node.node_id for row in rows if not row.node.is_up]
    return Tile(
        label="Nodes that are up",
        value=f"{len(rows) - len(down)} of {len(rows)}",
        detail=f"down: {', '.join(down[:3])}" if down else "all nodes",
        tone="bad" if down else "off",
    )


def quorum_tile() -> Tile:
    members, answering = selectors.quorum_size(), len(selectors.routable())
    needed = majority(members)
    spare = answering - needed
    if spare < 0:
        verb = "answers" if answering == 1 else "answer"
        detail, tone = f"only {answering} {verb}: quorum writes are refused", "bad"
    elif members == 1:
        detail, tone = "standalone node", "off"
    elif spare == 0:
        detail, tone = "no node to spare", "warn"
    else:
        detail, tone = f"{spare} to spare", "off"
    return Tile(label="Majority", value=f"{needed} of {members}", detail=detail, tone=tone)


def _replication_factor_tile(plan: Plan) -> Tile:
    if plan.protection:
        is_unmet = any(piece_room.lack(plan.protection, is_coded=True))
        goal = "for the wanted protection"
        return Tile(
            label="Large objects",
            value=plan_texts.form(plan.protection),
            detail=f"too few disks or nodes {goal}" if is_unmet else goal,
            tone="warn" if is_unmet else "off",
        )
    label = "Copies of each object"
    if not conf.is_enabled():
        return Tile(label=label, value="1", detail="on this node")
    storing = sum(member.weight > 0 for member in plan.members)
    wanted = body_holders.replication_factor() or storing
    if storing < wanted:
        detail = f"{wanted} are configured: add a node"
        return Tile(label=label, value=str(storing), detail=detail, tone="warn")
    return Tile(label=label, value=str(wanted), detail="wanted, each on a different node")


def _disk_tile(rows: Sequence[NodeRow]) -> Tile:
    reported = [(row.disk.used_percent, row.node.node_id, row.disk) for row in rows if row.disk]
    used_percent, name, disk = max(reported, key=lambda one: one[:2])
    return Tile(
        label="Fullest disk",
        value=f"{used_percent} %",
        detail=f"on {name}",
        tone="bad" if disk.is_nearly_full else "off",
    )


@page("nodes/<str:node_id>/<str:step>/", "node-step")
def node_step_view(request: HttpRequest, node_id: str, step: str) -> HttpResponse:
    """Show the effects of a step (drain, remove, ...), and run it once confirmed."""
    if step not in list(Step):
        raise Http404("There is no such step.")
    wanted = Step(step)
    if not request.user.has_perm(PERMISSIONS[wanted]):
        raise PermissionDenied
    with errors_as_messages(request):
        if request.method != "POST":
            return _confirmation_page(request, node_id, wanted)
        _run_node_action(request, node_id, wanted)
        messages.success(request, SUCCESS_MESSAGES[wanted].format(node_id))
    return redirect("admin:nodes")


def _confirmation_page(request: HttpRequest, node_id: str, step: Step) -> HttpResponse:
    prospect = node_removal.predict_step(node_id, step)
    context = {
        "title": CONFIRMATION_TITLES[step].format(node_id),
        "prospect": prospect,
        "label": f"{LABELS[step]} {node_id}",
        "is_harmful": any(effect.tone == "bad" for effect in prospect.effects),
        "is_refused": step is Step.LEAVE and not prospect.room.fits,
        "must_force": step is Step.REMOVE and not prospect.has_majority,
    }
    return respond(request, "console/node_step.html", context)


def _run_node_action(request: HttpRequest, node_id: str, step: Step) -> None:
    author = request.user.get_username()
    node_removal.check_step(node_id, step)
    if step is Step.LEAVE:
        leaving.request_leave(author)
    elif step is Step.RESUME:
        leaving.cancel_leave()
    elif step is Step.REBUILD:
        audits.start("asked for", author=author)
    else:
        is_forced = "force" in request.POST
        leaving.remove(node_id, is_forced=is_forced, removed_by=author)


@page("newcomers/<str:action>/", "newcomer")
@require_POST
@permission_required("cluster.change_jointoken", raise_exception=True)
def approve_or_refuse_node(request: HttpRequest, action: str) -> HttpResponse:
    """Approve or refuse a pending join request."""
    if action not in JOIN_ACTIONS:
        raise Http404("There is no such step.")
    change, success = JOIN_ACTIONS[action]
    with errors_as_messages(request):
        change(request.POST.get("token", ""), author=request.user.get_username())
        messages.success(request, success)
    return redirect("admin:nodes")
