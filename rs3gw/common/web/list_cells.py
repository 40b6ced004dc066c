"""The rows of a model's list as HTML, with labels for the cards of a narrow window."""

from typing import Any

from django.contrib.admin.templatetags.admin_list import result_headers, results
from django.contrib.admin.views.main import ChangeList
from django.utils.html import format_html, strip_tags
from django.utils.safestring import SafeString
from django.utils.text import capfirst


def headers_and_rows(page: ChangeList) -> tuple[list[dict[str, Any]], list[list[str]]]:
    """Return Django's headers of a list, and the cells of each row."""
    headers: list[dict[str, Any]] = list(result_headers(page))
    labels = [capfirst(strip_tags(str(header["text"]))) for header in headers]
    return headers, [list(map(_labelled_cell, row, labels)) for row in results(page)]


def _labelled_cell(cell: str, label: str) -> str:
    """Add its column's name to a cell that Django rendered."""
    if not label or not cell.startswith("<td"):
        return cell
    tag, _, content = cell.removesuffix("</td>").partition(">")
    return format_html(
        '{} data-label="{}"><div>{}</div></td>', SafeString(tag), label, SafeString(content)
    )
