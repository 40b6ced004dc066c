"""Messages about what a form or a button did. They are green only if nothing stands in the way."""

from collections.abc import Callable, Iterable, Sequence

from django.contrib import messages
from django.http import HttpRequest

from rs3gw.common.errors import Rs3gwError
from rs3gw.common.web.undo import Undo, show_success

WARNINGS_SHOWN_MAX = 3


def show_result(
    request: HttpRequest, done: str, warnings: Sequence[str], undo: Undo | None = None
) -> None:
    """Say what was done, and why that may not have the effect that the person wants."""
    if not warnings:
        show_success(request, done, undo)
        return
    shown, hidden = warnings[:WARNINGS_SHOWN_MAX], warnings[WARNINGS_SHOWN_MAX:]
    more = f" More warnings: {len(hidden):,}." if hidden else ""
    messages.warning(request, " ".join([done, *shown]) + more)


def passed_over(count: int, selected: int, why: str) -> list[str]:
    """Return the warning for an action that changed `count` rows: none, or not all selected."""
    if not count:
        return [f"Nothing has changed. {why}"]
    return [f"Passed over: {selected - count:,}. {why}"] if count < selected else []


def apply_to_selected(
    request: HttpRequest,
    rows: Iterable[object],
    change: Callable[..., object],
    done: str,
    warnings: Callable[[], Sequence[str]] = tuple,
) -> None:
    """Apply `change` to each selected row; report each failure and the number of changed rows."""
    count = 0
    for row in rows:
        try:
            change(row, author=request.user.get_username())
            count += 1
        except Rs3gwError as error:
            messages.error(request, f"{row}: {error.message}")
    if count:
        show_result(request, f"{count} {done}.", warnings())
