"""The admin's page "Disks", the forms that change a disk, and the list of lost objects.

A disk is a folder in which a node stores objects. The page shows the disks of every node of the
region. Each node describes its own disks (`_own_disks`), and the decorator `with_node_values`
collects these descriptions. The forms add, drain, replace and remove a disk; to *drain* a disk
means to move all its objects to the node's other disks. A form runs on the node that has the disk,
and `disk_jobs` does the work.
"""

from collections.abc import Callable
from dataclasses import dataclass
from typing import Any

from django import forms
from django.contrib import messages
from django.contrib.auth.decorators import permission_required
from django.core.exceptions import PermissionDenied
from django.http import Http404, HttpRequest, HttpResponse
from django.shortcuts import redirect

from cluster.region_pages import NodeValues, needs_named_node, with_node_values, with_own_node
from cluster.services import disk_space
from replication.models import HealingJob, JobKind, JobState
from replication.repair.healing import disk_jobs, disk_reports, lost_objects
from replication.repair.healing.disk_reports import DiskReport
from replication.repair.healing.lost_objects import LostObjects
from replication.repair.protection import (
    degraded_objects,
    disk_guide,
    goal_status,
    protection_status,
    region_answers,
)
from rs3gw.bodies import copy_counts
from rs3gw.common.errors import Rs3gwError
from rs3gw.common.units import parse_count
from rs3gw.common.web.buttons import Button
from rs3gw.common.web.form_fields import RateField
from rs3gw.common.web.pages import page, respond
from rs3gw.people.core.roles import ADMIN_ONLY
from rs3gw.storage.core.disk_states import DiskState, DiskUse
from rs3gw.storage.disks import body_locations, disk_changes
from rs3gw.storage.disks.body_folders import DATA_DIRECTORY_ID, data_folder
from rs3gw.storage.errors import DiskNotMounted, NoSuchDisk

# The permission that is needed to drain a disk.
MAY_DRAIN = "replication.change_healingjob"
# How many unreadable objects the page names.
UNREADABLE_SHOWN = 5
# The text and the colour ("tone") of the badge for each state of a disk.
STATE_LABELS = {
    DiskState.OK: ("Works", "ok"),
    DiskState.FULL: ("Full", "warn"),
    DiskState.SLOW: ("Slow", "warn"),
    DiskState.READ_ONLY: ("Read-only", "bad"),
    DiskState.FAILING: ("Has errors", "bad"),
    DiskState.HANGING: ("Does not answer", "bad"),
    DiskState.MISSING: ("Missing", "bad"),
    DiskState.REFUSED: ("Refused", "bad"),
}
# The badges for disks that are being taken out of use. They replace the badge for the state.
USE_LABELS = {
    DiskUse.DRAINING: ("Draining", "info"),
    DiskUse.DRAINED: ("Drained: can be taken out", "off"),
    DiskUse.REPLACED: ("Given up", "bad"),
}


class LimitForm(forms.Form):
    """Asks for the speed limit of the job that moves objects; 0 stands for the general limit."""

    limit_bytes_per_second = RateField(
        label="Speed limit",
        required=False,
        max_value=2**40,
        help_text="Such as 50 MiB/s. Leave it empty for the limit of all repairs.",
    )

    def clean_limit_bytes_per_second(self) -> int:
        return int(self.cleaned_data["limit_bytes_per_second"] or 0)


class PathForm(LimitForm):
    """Asks for the folder of a new disk, and for the speed limit of the job that fills it."""

    path = forms.CharField(
        label="Folder", max_length=200, help_text="Where the new disk is mounted, such as /mnt/d."
    )
    # The box appears only with the question that it answers.
    allow_shared = forms.BooleanField(
        label="Use this folder all the same", required=False, widget=forms.HiddenInput
    )
    field_order = ["path", "allow_shared"]

    def clean_allow_shared(self) -> bool:
        """Return the checkbox's value, and keep a ticked box visible if the form is shown again."""
        if self.cleaned_data["allow_shared"]:
            self.fields["allow_shared"].widget = forms.CheckboxInput()
        return bool(self.cleaned_data["allow_shared"])


@dataclass(frozen=True, slots=True, kw_only=True)
class Step:
    """One action on a disk, with the texts and the form of its page.

    In `title` and `success`, `{}` stands for the disk's path and its node.

    Attributes:
        run: Carries the action out. It gets the disk's ID, and then the form's values and `author`
            as keywords.
    """

    title: str
    intro: str
    success: str
    form: type[forms.Form]
    permission: str
    run: Callable[..., object]


def _remove(name: str, **_: Any) -> None:
    """Remove a disk, ignoring the keywords that `Step.run` passes."""
    disk_jobs.remove(name)


STEPS = {
    "add": Step(
        title="Add a disk{}",
        intro="Mount the disk first, and let the node's user write there. The node then moves "
        "objects to it until all disks are equally full.",
        success="Added the disk{}. Objects are moving to it.",
        form=PathForm,
        permission=ADMIN_ONLY,
        run=lambda _, **values: disk_jobs.add(**values),
    ),
    "drain": Step(
        title="Drain {}",
        intro="It gets no new objects, and its objects move to the other disks of its node. "
        "Applications can read them all the time. To undo it, cancel the job.",
        success="Draining {}.",
        form=LimitForm,
        permission=MAY_DRAIN,
        run=disk_jobs.drain,
    ),
    "replace": Step(
        title="Replace {}",
        intro="Do this only when the new disk is mounted: the node writes to this folder from now "
        "on, and no longer waits for the old disk. Objects that no other disk, node or paired "
        "region has are lost.",
        success="Replaced {}. Objects are moving to the new disk.",
        form=PathForm,
        permission=ADMIN_ONLY,
        run=disk_jobs.replace,
    ),
    "remove": Step(
        title="Remove {}",
        intro="The node no longer uses the disk or waits for it. Its files are not deleted.",
        success="Removed {}.",
        form=forms.Form,
        permission=ADMIN_ONLY,
        run=_remove,
    ),
}


@dataclass(frozen=True, slots=True, kw_only=True)
class DiskJob:
    """The progress of a job that fills a new disk, drains a disk, or rebuilds a failed disk."""

    title: str
    percent: int
    is_paused: bool
    seconds_left: float | None
    problem: str


@dataclass(frozen=True, slots=True, kw_only=True)
class NodeDisks:
    """The disks and the data directory of one node.

    Attributes:
        jobs: The open jobs, by the ID of their disk.
        has_files_in_data_directory: Whether large objects are stored there.
    """

    disks: list[DiskReport]
    jobs: dict[str, DiskJob]
    data_directory: str
    data_free_bytes: int
    data_total_bytes: int
    has_files_in_data_directory: bool


@dataclass(frozen=True, slots=True, kw_only=True)
class DiskRow:
    """One row of a node's table of disks. `label` and `tone` are the badge's text and colour."""

    disk: DiskReport
    label: str
    tone: str
    used_percent: int
    job: DiskJob | None
    buttons: list[Button]


def _own_disks(request: HttpRequest) -> NodeDisks:
    """Describe the disks and the data directory of this node."""
    free_bytes, total_bytes = disk_space.measure_data_directory()
    return NodeDisks(
        disks=disk_reports.local_reports(),
        jobs={job.disk: _describe_job(job) for job in disk_jobs.open_jobs()},
        data_directory=str(data_folder().root),
        data_free_bytes=free_bytes,
        data_total_bytes=total_bytes,
        has_files_in_data_directory=bool(body_locations.bodies_on(DATA_DIRECTORY_ID, limit=1)),
    )


def _describe_job(job: HealingJob) -> DiskJob:
    """Return what the page shows of a job on a disk."""
    return DiskJob(
        title=job.get_kind_display(),
        percent=job.percent,
        is_paused=job.state == JobState.PAUSED,
        seconds_left=disk_reports.seconds_left(job),
        # The step for a failed disk says what holds its refill up.
        problem="" if job.kind == JobKind.REFILL else job.last_error,
    )


@page("disks/", "disks")
@permission_required("cluster.view_node", raise_exception=True)
@with_node_values(NodeDisks, _own_disks)
def disks_page(request: HttpRequest, nodes: NodeValues[NodeDisks]) -> HttpResponse:
    """Show the disks of all nodes, what may still fail, and what to do about failed disks."""
    protection = protection_status.current()
    answers = region_answers.current(protection)
    guide = disk_guide.current(protection, answers["may_fail"])
    context = {
        "title": "Disks",
        **answers,
        "guide": guide,
        "repair": disk_guide.repair_text(protection, guide.steps),
        "is_coded": goal_status.current_plan().scheme is not None,
        "steps": [
            (step, _button("Use the new disk", "replace", step.disk_id, step.node_id))
            for step in guide.steps
        ],
        "unreadable": degraded_objects.unreadable(copy_counts.tally(), UNREADABLE_SHOWN),
        "nodes": nodes,
        "cards": [_card(node_id, disks) for node_id, disks in nodes.known.items()],
        "has_disks": any(node.disks for node in nodes.known.values()),
    }
    return respond(request, "replication/disks.html", context, live=("disk_guide", "disks"))


def _card(node_id: str, node: NodeDisks) -> dict[str, object]:
    """Return the template's values for the card of one node: its disks and its data directory."""
    job = node.jobs.get(DATA_DIRECTORY_ID)
    can_drain = node.disks and node.has_files_in_data_directory and job is None
    used = disk_space.used_fraction(node.data_free_bytes, node.data_total_bytes)
    return {
        "node_id": node_id,
        "rows": [_row(node_id, disk, node.jobs.get(disk.id)) for disk in node.disks],
        "add": _button("Add a disk", "add", "new", node_id),
        "data_directory": {
            "path": node.data_directory,
            "free_bytes": node.data_free_bytes,
            "used_percent": int(100 * used),
            "job": job,
            "buttons": [_button("Drain", "drain", DATA_DIRECTORY_ID, node_id)] if can_drain else [],
        },
    }


def _row(node_id: str, disk: DiskReport, job: DiskJob | None) -> DiskRow:
    """Return the row of one disk, with its badge and the buttons for the actions that it allows."""
    label, tone = STATE_LABELS[disk.state]
    if disk.use in USE_LABELS and not (disk.use == DiskUse.DRAINING and disk.has_failed):
        label, tone = USE_LABELS[disk.use]
    elif disk.is_being_read:
        label, tone = "Being read", "info"
    if disk.use == DiskUse.REPLACED:
        steps = []
    elif disk.has_failed or disk.use == DiskUse.DRAINED:
        steps = ["replace", "remove"]
    else:
        steps = ["drain"] if disk.use == DiskUse.IN_USE else []
    return DiskRow(
        disk=disk,
        label=label,
        tone=tone,
        used_percent=int(100 * disk_space.used_fraction(disk.free_bytes, disk.total_bytes)),
        job=job,
        buttons=[_button(step.capitalize(), step, disk.id, node_id) for step in steps],
    )


def _button(label: str, step: str, disk_id: str, node_id: str) -> Button:
    """Return a button that leads to the form of an action in `STEPS`, on the disk's node."""
    needs = STEPS[step].permission
    return Button(label, "admin:disk-step", args=(disk_id, step), permission=needs, node=node_id)


@page("disks/<str:disk_id>/<str:name>/", "disk-step", of_node=True)
@needs_named_node
def disk_step_page(request: HttpRequest, disk_id: str, name: str) -> HttpResponse:
    """Show the form of the action `name` for a disk of this node, and carry it out on a POST."""
    if name not in STEPS:
        raise Http404("There is no such step.")
    step = STEPS[name]
    if not request.user.has_perm(step.permission):
        raise PermissionDenied
    path = "" if name == "add" else _path_of(disk_id)
    subject = path + with_own_node("to" if name == "add" else "of")
    form = step.form(request.POST if request.method == "POST" else None, initial={"path": path})
    if form.is_valid():
        try:
            step.run(disk_id, **form.cleaned_data, author=request.user.get_username())
        except Rs3gwError as error:
            form.add_error(None, error.message)
            if isinstance(error, DiskNotMounted):
                form.fields["allow_shared"].widget = forms.CheckboxInput()
        else:
            messages.success(request, step.success.format(subject))
            return redirect("admin:disks")
    check = disk_jobs.preview_drain(disk_id) if name == "drain" and not form.errors else None
    context = {
        "title": step.title.format(subject),
        "intro": f"{step.intro} {check.sentence}" if check else step.intro,
        "form": form,
        "button": name.capitalize(),
        "cancel_page": "admin:disks",
    }
    return respond(request, "console/form.html", context)


def _path_of(disk_id: str) -> str:
    """Return the path of a disk or of the data directory; raise `Http404` for an unknown disk."""
    if disk_id == DATA_DIRECTORY_ID:
        return data_folder().root
    try:
        return disk_changes.named(disk_id).path
    except NoSuchDisk as error:
        raise Http404(error.message) from None


def _own_lost_objects(request: HttpRequest) -> LostObjects:
    """Return this node's page of lost objects, from the position in the parameter `after`."""
    return lost_objects.page(parse_count(request.GET.get("after", "")) or 0)


@page("disks/lost-objects/", "lost-objects")
@permission_required("cluster.view_node", raise_exception=True)
@with_node_values(LostObjects, _own_lost_objects)
def lost_objects_page(request: HttpRequest, nodes: NodeValues[LostObjects]) -> HttpResponse:
    """List, for each node, the objects that are unreadable or had a file on a failed disk."""
    context = {"title": "Objects that are lost, or were on failed disks", "nodes": nodes}
    return respond(request, "replication/lost_objects.html", context)
