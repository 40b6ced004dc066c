"""Success messages with an Undo button.

The button posts the reverse action. It belongs to the form `acts` at the end of every admin page,
so it also works without scripts.
"""

from dataclasses import dataclass

from django.contrib import messages
from django.http import HttpRequest
from django.utils.html import format_html


@dataclass(frozen=True, slots=True)
class Undo:
    """The reverse of what was done: a post to `url` with one field."""

    url: str
    field: str
    value: str


def show_success(request: HttpRequest, text: str, undo: Undo | None = None) -> None:
    """Show a message as plain text on the next page, with an Undo button if there is an `undo`."""
    if undo is None:
        messages.success(request, text)
        return
    button = (
        '{} <button class="small undo" form="acts" formaction="{}" name="{}" value="{}" '
        "data-stay>Undo</button>"
    )
    messages.success(request, format_html(button, text, undo.url, undo.field, undo.value))
