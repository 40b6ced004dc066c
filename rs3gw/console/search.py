"""The search in the top bar, and its page of results."""

from collections.abc import Iterator

from django.http import HttpRequest, HttpResponse

from rs3gw.common.web.pages import page, respond
from rs3gw.common.web.search import Hit, finder, search
from rs3gw.console import navigation


@page("search/", "search")
def search_page(request: HttpRequest) -> HttpResponse:
    text = request.GET.get("q", "")
    context = {
        "title": "Search",
        "text": text,
        "found": search(text, request.user.has_perm),
        # Results load while the user types; the page does not poll.
        "is_live": False,
    }
    return respond(request, "console/search.html", context, live=("found",))


@finder("Pages", icon="overview", rank=0)
def find_pages(text: str) -> Iterator[Hit]:
    """Find pages by name, and the lists of inner workings by their description too."""
    wanted = text.casefold()
    for section in navigation.all_sections():
        if wanted in section.label.casefold() and (url := navigation.url_of(section.page)):
            yield Hit(title=section.label, url=url, right=section.permission)
    for each in (each for lists in navigation.INTERNAL_LISTS.values() for each in lists):
        if len(wanted) > 2 and wanted in f"{each.label}\n{each.meaning}".casefold():
            yield Hit(title=each.label, url=navigation.url_of(each.page), note=each.meaning)
