"""Renders the rows of a list in Django's admin, with each cell labelled by its column's name.

In a narrow window, the style sheet shows each row as a card without the table's header, and takes
the label of each value from the cell's `data-label` attribute.
"""

from typing import Any

from django.contrib.admin.templatetags.admin_list import result_headers, results
from django.contrib.admin.views.main import ChangeList
from django.utils.html import format_html, strip_tags
from django.utils.safestring import SafeString
from django.utils.text import capfirst


def headers_and_rows(page: ChangeList) -> tuple[list[dict[str, Any]], list[list[str]]]:
    """Return the column headers of a list, and for each row the HTML of its cells."""
    headers: list[dict[str, Any]] = list(result_headers(page))
    labels = [capfirst(strip_tags(str(header["text"]))) for header in headers]
    return headers, [list(map(_labelled_cell, row, labels, strict=False)) for row in results(page)]


def _labelled_cell(cell: str, label: str) -> str:
    """Add `data-label` to a `<td>` that Django has rendered, and wrap its content in a `<div>`."""
    if not label or not cell.startswith("<td"):
        return cell
    tag, _, content = cell.removesuffix("</td>").partition(">")
    return format_html(
        '{} data-label="{}"><div>{}</div></td>', SafeString(tag), label, SafeString(content)
    )
