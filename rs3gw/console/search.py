"""The search in the top bar, and its page of results."""

from collections.abc import Iterable, Iterator

from django.http import HttpRequest, HttpResponse

from rs3gw.common.web.page_matching import Match, match
from rs3gw.common.web.pages import page, respond
from rs3gw.common.web.search import Hit, register_finder, search
from rs3gw.console import navigation, page_catalog
from rs3gw.people import current_login, members


@page("search/", "search", members=members.any_member)
def search_page(request: HttpRequest) -> HttpResponse:
    text = request.GET.get("q", "")
    context = {
        "title": "Search",
        "text": text,
        "found": search(text, request.user.has_perm, is_member=not request.user.is_staff),
        # Results load while the user types; the page does not poll.
        "is_live": False,
    }
    return respond(request, "console/search.html", context, live=("found",))


@register_finder("Pages and actions", icon="overview", rank=0, knows_members=True)
def find_pages_by_label(text: str) -> Iterator[Hit]:
    if members.is_member(current_login.person()):
        items = navigation.member_menu("").entries
        return (
            Hit(title=one.label, url=one.url) for one in items if match(text, one.label, "", "")
        )
    return _best_first(text, (Match.WHOLE_LABEL, Match.LABEL))


# Listed last, so that a bucket named "backups" comes before the page about backups.
@register_finder("Related pages", icon="overview", rank=90)
def find_pages_by_keyword(text: str) -> Iterator[Hit]:
    return _best_first(text, (Match.KEYWORDS, Match.MEANING))


def _best_first(text: str, wanted: Iterable[Match]) -> Iterator[Hit]:
    pages = (*page_catalog.all_pages(), *page_catalog.ACTIONS)
    matches = [(match(text, each.label, each.keywords, each.meaning), each) for each in pages]
    for level in wanted:
        for found, each in matches:
            if found is level and (url := each.url):
                yield Hit(title=each.label, url=url, note=each.meaning, right=each.permission)
