"""The admin pages for a restored or copied node: its confirmation, and its unknown files.

Such a node is unconfirmed: it deletes and sends nothing until an operator confirms that it replaces
the original. Unknown files are object files on the node's disks that its database does not know,
usually because they were written after the restored backup.

Any node of the region (the cluster) may serve these pages, and two decorators deal with that:

- `with_node_values(value_type, read)` has each node call `read`, and passes the results to the view
  as `nodes`. So the decorated view is called with the request alone.
- `needs_named_node` refuses a change unless it is meant for this node: the request's address names
  this node, or the region has no other.
"""

from dataclasses import dataclass

from django.contrib import messages
from django.contrib.auth.decorators import permission_required
from django.core.exceptions import PermissionDenied
from django.http import HttpRequest, HttpResponse
from django.shortcuts import redirect

from cluster.region_pages import (
    NodeValues,
    is_for_one_node,
    needs_named_node,
    page_url,
    with_node_values,
    with_own_node,
)
from rs3gw.backup import (
    confirming,
    restore_page,  # noqa: F401  (it registers its page)
    schedule_pages,  # noqa: F401  (it registers its pages)
    unknown_report,
)
from rs3gw.backup.rehearsal import rehearsal_page  # noqa: F401  (it registers its page)
from rs3gw.backup.unknown_report import UnknownFiles
from rs3gw.common import identity, node_confirmation
from rs3gw.common.units import parse_count
from rs3gw.common.web.pages import errors_as_messages, page, respond
from rs3gw.people.core.roles import CONFIRM_NODE


@page("confirmation/", "confirmation")
def confirmation(request: HttpRequest) -> HttpResponse:
    """Show what the confirmation of a node would start; a POST confirms the node."""
    if request.method != "POST":
        return _confirmation_page(request)
    return _confirm(request)


@needs_named_node
def _confirm(request: HttpRequest) -> HttpResponse:
    """Confirm this node, and redirect to the overview; after an error, back to the form."""
    if not request.user.has_perm(CONFIRM_NODE):
        raise PermissionDenied
    with errors_as_messages(request):
        confirming.confirm(author=request.user.get_username())
        node_id = identity.load().node_id
        messages.success(request, f"Confirmed {node_id}. Its background work starts now.")
        return redirect("admin:index")
    # This is reached only after an error, which `errors_as_messages` has turned into a message.
    form_on_this_node = page_url("admin:confirmation")
    return redirect(form_on_this_node)


@dataclass(frozen=True, slots=True)
class NodeConfirmation:
    """What the confirmation of a node would start, and whether its settings allow one."""

    status: confirming.Status
    is_confirmable: bool


def _own_confirmation(request: HttpRequest) -> NodeConfirmation:
    """Return this node's part of the confirmation page."""
    status = confirming.status()
    refusal_reason = node_confirmation.why_not_confirmable()
    return NodeConfirmation(status, is_confirmable=not refusal_reason)


@with_node_values(NodeConfirmation, _own_confirmation)
def _confirmation_page(request: HttpRequest, nodes: NodeValues[NodeConfirmation]) -> HttpResponse:
    """Render the confirmation page, with the status of each node in `nodes`."""
    context = {
        "title": "Confirm this node" if is_for_one_node(request) else "Confirm a node",
        "nodes": nodes,
        "may_confirm": request.user.has_perm(CONFIRM_NODE),
    }
    return respond(request, "console/confirmation.html", context)


@page("unknown-files/", "unknown_files")
def unknown_files(request: HttpRequest) -> HttpResponse:
    """Show the files that each node's database does not know; POST deletes one node's files."""
    if request.method != "POST":
        return _unknown_files_page(request)
    return _delete_unknown_files(request)


@needs_named_node
def _delete_unknown_files(request: HttpRequest) -> HttpResponse:
    """Begin to delete this node's unknown files, and redirect to their page.

    The form says how many files the user has seen. If the node has another number by now, nothing
    is deleted and the user gets an error message.
    """
    if not request.user.has_perm(CONFIRM_NODE):
        raise PermissionDenied
    with errors_as_messages(request):
        # A missing or malformed number counts as 0.
        seen_count = parse_count(request.POST.get("files", "")) or 0
        files_to_delete = unknown_report.delete(files=seen_count)
        # For example "3 files (SIZE) on node-1". A region of one node omits "on node-1".
        amount = files_to_delete.amount() + with_own_node("on")
        messages.success(request, f"The node deletes {amount} in the background.")
    return redirect("admin:unknown_files")


@permission_required("cluster.view_node", raise_exception=True)
@with_node_values(UnknownFiles, lambda request: unknown_report.report())
def _unknown_files_page(request: HttpRequest, nodes: NodeValues[UnknownFiles]) -> HttpResponse:
    """Render the page of unknown files, with the report of each node in `nodes`."""
    may_delete = request.user.has_perm(CONFIRM_NODE)
    context = {"title": "Unknown files", "nodes": nodes, "may_delete": may_delete}
    return respond(request, "console/unknown_files.html", context)
