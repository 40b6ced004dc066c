"""Merges the rows of all nodes of the region (the cluster) into one list in the Django admin.

Some tables, such as events and audit entries, are not replicated: every node has its own rows and
its own primary keys. The admin class of such a model derives from `NodeOwnedAdmin`, whose
`changelist_view` runs on both sides of this exchange:

1. The node that gets the browser's request asks every node for its first rows (`_region_list`). It
   does so through the *relay* (`cluster.relay.sending`), which runs a request on another node as
   the same signed-in user.
2. Each node renders its rows as HTML, with links and checkboxes that name that node, and returns
   them in JSON (`_first_rows`).
3. The asking node merges the rows, and shows the requested page of them.

A bulk action is relayed to the nodes that own the ticked rows (`_run_bulk_action`).
"""

import math
from collections import defaultdict
from dataclasses import dataclass
from operator import itemgetter
from typing import Any, TypedDict

from django import forms
from django.contrib import messages
from django.contrib.admin import AdminSite
from django.contrib.admin.helpers import ACTION_CHECKBOX_NAME
from django.contrib.admin.views.main import ORDER_VAR, PAGE_VAR
from django.core.exceptions import PermissionDenied
from django.http import HttpRequest, HttpResponse, HttpResponseRedirect, JsonResponse, QueryDict
from django.template.response import TemplateResponse
from django.utils.html import format_html
from django.utils.safestring import SafeString

from cluster import selectors
from cluster.relay import sending
from rs3gw.common import identity
from rs3gw.common.units import parse_count
from rs3gw.common.web import list_cells, node_urls, pages
from rs3gw.common.web.admin import ReadOnlyModelAdmin

# The query parameter that asks a node for its first rows as JSON. Its value is the number of pages
# that the rows should fill.
PAGES_PARAMETER = "first_pages"
# The number of pages that the merged list offers. To show page N, every node must render its first
# N pages, so later pages cost more and more.
PAGES_MAX = 10


class _Row(TypedDict):
    """A rendered row: the HTML of its cells, and the Unix time by which rows are merged."""

    cells: list[str]
    time: float


class _NodeRows(TypedDict):
    """One node's answer to a request for its first rows.

    Attributes:
        count: The number of rows on the node that match the filters.
        is_capped: Whether counting stopped at a limit, so that there may be more rows.
        warnings: The node's result of `list_warnings`.
    """

    rows: list[_Row]
    count: int
    is_capped: bool
    warnings: list[str]


@dataclass(frozen=True, slots=True)
class _NodeTab:
    """A tab above the list, which leads to the rows of one node or of all nodes."""

    label: str
    url: str
    is_current: bool


class NodeOwnedAdmin(ReadOnlyModelAdmin):
    """The base class of a read-only admin list whose rows belong to single nodes.

    An address of the form `/admin/node/NAME/...` lists the rows of that node. The usual address,
    without `node/NAME/`, lists the rows of all nodes.

    Attributes:
        time_field: The model's date field by which the merged list is sorted, newest first. If it
            is empty, the rows are grouped by node.
        node_label: The heading of the column that names the node.
    """

    change_list_template = "admin/node_list.html"
    time_field = ""
    node_label = "Node"

    def __init__(self, model: type[Any], admin_site: AdminSite) -> None:
        super().__init__(model, admin_site)
        # This lets the relay serve the model's admin pages under `/admin/node/NAME/`.
        pages.node_owned_routes.add(f"{self.opts.app_label}/{self.opts.model_name}/")

    def list_warnings(self) -> list[str]:
        """Return the warnings of this node to show above the list. Subclasses may override this."""
        return []

    def action_checkbox(self, obj: Any) -> SafeString:
        """Return a row's checkbox, with the value `NODE/PK`, since a PK is unique only per node."""
        node_id = identity.load().node_id
        attributes = {"class": "action-select", "aria-label": f"Select {obj} on {node_id}"}
        # The checkbox is never ticked in advance, whatever its value is.
        checkbox = forms.CheckboxInput(attributes, check_test=lambda _: False)
        return checkbox.render(ACTION_CHECKBOX_NAME, f"{node_id}/{obj.pk}")

    def changelist_view(
        self, request: HttpRequest, extra_context: dict[str, Any] | None = None
    ) -> HttpResponse:
        """Answer a bulk action, a request for rows as JSON, or a request for the list itself."""
        if not self.has_view_permission(request):
            raise PermissionDenied
        if request.method == "POST":
            return self._run_bulk_action(request, extra_context)
        if PAGES_PARAMETER in request.GET:
            return self._first_rows(request)
        context = {"node_tabs": _node_tabs(request), **(extra_context or {})}
        if _is_for_region(request):
            return self._region_list(request, context)
        # Otherwise, show Django's usual list, which has only this node's rows.
        for text in self.list_warnings():
            messages.warning(request, text)
        return super().changelist_view(request, context)

    def get_paginator(self, request: Any, queryset: Any, per_page: int, *args: Any) -> Any:
        """Return a paginator whose first page holds all the rows that `_first_rows` must send."""
        # Only `_first_rows` sets `first_pages`. Any other request gets pages of the normal size.
        rows = per_page * getattr(request, "first_pages", 1)
        return super().get_paginator(request, queryset, rows, *args)

    def _run_bulk_action(
        self, request: HttpRequest, context: dict[str, Any] | None
    ) -> HttpResponse:
        """Run a bulk action on the ticked rows: locally, or relayed to the nodes that own them."""
        own_id, values = identity.load().node_id, request.POST.getlist(ACTION_CHECKBOX_NAME)
        # The primary keys of the ticked rows, by node ID. A checkbox's value is `NODE/PK`. In a
        # form that was relayed here, the value is a bare `PK`, which means a row of this node.
        ticked: dict[str, list[str]] = defaultdict(list)
        for value in values:
            node_id, _, row_id = value.rpartition("/")
            ticked[node_id or own_id].append(row_id)
        # An action from the merged list goes through the relay even if all its rows belong to this
        # node, so that the message with the result names the node.
        is_from_merged_list = _is_for_region(request) and any("/" in value for value in values)
        are_all_rows_local = set(ticked) <= {own_id}
        if are_all_rows_local and not is_from_merged_list:
            request.POST = _with(request.POST, {ACTION_CHECKBOX_NAME: ticked[own_id]})  # type: ignore[assignment]
            return super().changelist_view(request, context)
        # Send each node the same form, with only its own rows ticked.
        fields = dict(request.POST.lists())
        by_node = {node: fields | {ACTION_CHECKBOX_NAME: rows} for node, rows in ticked.items()}
        # Keep the filters, but drop the page number, which refers to the merged list.
        query = _with(request.GET, {PAGE_VAR: []}).urlencode()
        sending.post_to_all(request, f"{request.path_info}?{query}", by_node)
        return HttpResponseRedirect(request.get_full_path())

    def _first_rows(self, request: HttpRequest) -> HttpResponse:
        """Return this node's first rows as JSON (`_NodeRows`), for the node that merges them."""
        # Pass the parameter to `get_paginator`, and hide it from Django, which would see a filter.
        request.first_pages = _page_number(request.GET[PAGES_PARAMETER])  # type: ignore[attr-defined]
        request.GET = _with(request.GET, {PAGES_PARAMETER: []})  # type: ignore[assignment]
        # Django's `ChangeList` applies the filters and the search.
        changelist = self.get_changelist_instance(request)
        # Django's rendering of rows reads this attribute, which its own list view would set.
        changelist.formset = None
        _, cells_of_rows = list_cells.headers_and_rows(changelist)
        rows = [
            _Row(cells=cells, time=self._time_of(row))
            for cells, row in zip(cells_of_rows, changelist.result_list, strict=True)
        ]
        answer = _NodeRows(
            rows=rows,
            count=changelist.result_count,
            is_capped=getattr(changelist.paginator, "is_capped", False),
            warnings=self.list_warnings(),
        )
        return JsonResponse(answer)

    def _time_of(self, row: Any) -> float:
        """Return a row's `time_field` in Unix seconds, or 0.0 if the row has no time."""
        moment = getattr(row, self.time_field) if self.time_field else None
        return moment.timestamp() if moment else 0.0

    def _region_list(self, request: HttpRequest, context: dict[str, Any]) -> HttpResponse:
        """Return the requested page of the list that merges the rows of all nodes.

        Django builds this node's own list first. Its template and rows are then replaced.
        """
        page_number = _page_number(request.GET.get(PAGE_VAR, ""))
        # The merged list is paged and sorted here, so the nodes get neither parameter.
        request.GET = _with(request.GET, {PAGE_VAR: [], ORDER_VAR: []})  # type: ignore[assignment]
        # This node's own list supplies the filters, the search and the actions. "cl" is Django's
        # name for the `ChangeList`. A response without "cl", such as a redirect, is passed on.
        response = super().changelist_view(request, context)
        if not isinstance(response, TemplateResponse) or "cl" not in (response.context_data or {}):
            return response
        assert response.context_data is not None
        own_changelist = response.context_data["cl"]
        rows_by_node, problems_by_node = _ask_nodes(request, page_count=page_number)
        for node_id, node_rows in rows_by_node.items():
            for text in node_rows["warnings"]:
                messages.warning(request, f"On {node_id}: {text}")
        headers, rows = self._merge(own_changelist, rows_by_node)
        count = sum(node_rows["count"] for node_rows in rows_by_node.values())
        per_page = self.list_per_page
        page_count = math.ceil(count / per_page)
        offered_pages = range(1, min(PAGES_MAX, page_count) + 1)
        response.template_name = "admin/region_list.html"
        response.context_data |= {
            "headers": headers,
            "rows": rows[(page_number - 1) * per_page : page_number * per_page],
            "count": count,
            "is_capped": any(node_rows["is_capped"] for node_rows in rows_by_node.values()),
            # The templates read `nodes.unknown`: the reason for each node that has not answered.
            "nodes": {"unknown": problems_by_node},
            "page_number": page_number,
            "page_urls": {n: own_changelist.get_query_string({PAGE_VAR: n}) for n in offered_pages},
            "has_more_pages": count > PAGES_MAX * per_page,
        }
        return response

    def _merge(
        self, own_changelist: Any, rows_by_node: dict[str, _NodeRows]
    ) -> tuple[list[dict[str, Any]], list[list[str]]]:
        """Return the column headers, and the cells of all nodes' rows with the newest row first.

        A column with the node's name is inserted after the first column of data.

        Args:
            own_changelist: Django's `ChangeList` of this node, which supplies the headers.
            rows_by_node: The rows of each node that has answered, by node ID.
        """
        own_headers, _ = list_cells.headers_and_rows(own_changelist)
        # Skip the column of checkboxes, if there is one, and the first column of data.
        node_column = 2 if "action_checkbox" in own_changelist.list_display else 1
        headers = [{"text": header["text"]} for header in own_headers]
        headers.insert(node_column, {"text": self.node_label})
        timed_rows = [
            (row["time"], node_id, row)
            for node_id, node_rows in rows_by_node.items()
            for row in node_rows["rows"]
        ]
        rows = []
        # The sort is stable, so rows without a time stay grouped by node.
        for _time, node_id, row in sorted(timed_rows, key=itemgetter(0), reverse=True):
            cells: list[str] = list(map(SafeString, row["cells"]))
            node_cell = '<td class="field-owner" data-label="{}"><div>{}</div></td>'
            cells.insert(node_column, format_html(node_cell, self.node_label, node_id))
            rows.append(cells)
        return headers, rows


def _ask_nodes(
    request: HttpRequest, page_count: int
) -> tuple[dict[str, _NodeRows], dict[str, str]]:
    """Ask every node, also this one, for enough rows to fill the first `page_count` pages.

    Returns:
        Two dictionaries by node ID: the rows of the nodes that have answered, and a sentence with
        the reason for each node that has not.
    """
    query = {**dict(request.GET.lists()), PAGES_PARAMETER: page_count}
    rows_by_node: dict[str, _NodeRows] = {}
    problems_by_node: dict[str, str] = {}
    for answer in sending.ask_all(request, request.path_info, query):
        # `unknown` says why the node has given no answer, and is "" if the node has answered.
        if problem := answer.unknown:
            problems_by_node[answer.node_id] = problem
        else:
            rows_by_node[answer.node_id] = answer.json()
    return rows_by_node, problems_by_node


def _is_for_region(request: HttpRequest) -> bool:
    """Return whether a request is for the merged list: it names no node, and peers exist."""
    # `peers` are the other nodes. A request whose address names a node always arrives through the
    # relay, even if that node is this one.
    return bool(selectors.peers()) and not sending.is_relayed(request)


def _node_tabs(request: HttpRequest) -> list[_NodeTab]:
    """Return the tabs for all nodes and for each node; an empty list if there is only one node."""
    if not selectors.peers():
        return []
    path, names = request.path_info, sorted(node.node_id for node in selectors.members())
    urls = {"All nodes": path, **{name: node_urls.at_node(path, name) for name in names}}
    return [_NodeTab(label, url, url == request.path) for label, url in urls.items()]


def _page_number(text: str) -> int:
    """Parse a page number, and clamp it to the range from 1 to `PAGES_MAX`."""
    return min(max(parse_count(text) or 1, 1), PAGES_MAX)


def _with(fields: QueryDict, changes: dict[str, list[str]]) -> QueryDict:
    """Return a copy of a query or a form with some fields replaced; an empty list removes one."""
    changed = fields.copy()
    for name, values in changes.items():
        changed.pop(name, None)
        if values:
            changed.setlist(name, values)
    return changed
