"""The search in the top bar, and its page of results."""

from collections.abc import Iterator

from django.http import HttpRequest, HttpResponse

from rs3gw.common.pages import page, respond
from rs3gw.common.search import Hit, finder, search
from rs3gw.console import navigation


@page("search/", "search")
def show(request: HttpRequest) -> HttpResponse:
    text = request.GET.get("q", "")
    context = {
        "title": "Search",
        "text": text,
        "found": search(text, request.user),
        # Results load while the user types; the page does not poll.
        "is_live": False,
    }
    return respond(request, "console/search.html", context, live=("found",))


@finder("Pages", icon="overview", rank=0)
def pages(text: str) -> Iterator[Hit]:
    """Find pages by name, and the lists of inner workings by their description too."""
    wanted = text.casefold()
    for entry in navigation.entries():
        if wanted in entry.label.casefold() and (url := navigation.address(entry.page)):
            yield Hit(title=entry.label, url=url, right=entry.right)
    for each in (each for lists in navigation.INNER_LISTS.values() for each in lists):
        if len(wanted) > 2 and wanted in f"{each.label}\n{each.meaning}".casefold():
            yield Hit(title=each.label, url=navigation.address(each.page), note=each.meaning)
