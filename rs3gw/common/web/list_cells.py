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
    """Return the column headers of a list, and for each row the HTML of its labelled cells.

    The headers are those of Django's `result_headers`. The template tag `list_table` shows the
    result, and `region_lists` merges the results of several nodes into one list.
    """
    headers: list[dict[str, Any]] = list(result_headers(page))
    labels = [capfirst(strip_tags(str(header["text"]))) for header in headers]
    # `map` pairs each cell of a row with the label of its column.
    return headers, [list(map(_labelled_cell, row, labels, strict=False)) for row in results(page)]


def _labelled_cell(cell: str, label: str) -> str:
    """Add `data-label` to a `<td>` that Django has rendered, and wrap its content in a `<div>`.

    In a card the cell is a flex box, and the `<div>` keeps the content together beside the label.
    A `<th>`, which is the card's title, and a cell without a label are returned unchanged.
    """
    if not label or not cell.startswith("<td"):
        return cell
    # `tag` is the opening tag without its ">". Django has already escaped both parts.
    tag, _, content = cell.removesuffix("</td>").partition(">")
    return format_html(
        '{} data-label="{}"><div>{}</div></td>', SafeString(tag), label, SafeString(content)
    )
