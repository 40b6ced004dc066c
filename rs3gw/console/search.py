"""The search in the top bar, and its page of results."""

from collections.abc import Iterable, Iterator

from django.http import Http404, HttpRequest, HttpResponse, HttpResponseRedirect

from rs3gw.common.web.pages import page, respond
from rs3gw.common.web.search import Hit, finder, search
from rs3gw.console import page_catalog
from rs3gw.console.core.page_matching import Match, match
from rs3gw.s3.admin.addresses import admin_url, require_permission
from rs3gw.s3.setting_handlers import handlers
from rs3gw.storage import selectors

BUCKETS_SHOWN = 50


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


@page("buckets/choose/", "choose-bucket")
def choose_bucket_page(request: HttpRequest) -> HttpResponse:
    """Ask for the bucket whose setting the user has searched for."""
    require_permission(request, "storage.view_bucket")
    name, find = request.GET.get("name", ""), request.GET.get("find", "").replace("\0", "")
    if name not in handlers.EDITABLE:
        raise Http404("A bucket has no such setting.")
    buckets = selectors.search_buckets(find, limit=BUCKETS_SHOWN + 1)
    links = [(one.name, _setting_url(name, one.name)) for one in buckets[:BUCKETS_SHOWN]]
    if len(links) == 1:
        return HttpResponseRedirect(links[0][1])
    context = {
        "title": f"{handlers.EDITABLE[name].title}: choose a bucket",
        "name": name,
        "find": find,
        "links": links,
        "has_more": len(buckets) > BUCKETS_SHOWN,
    }
    return respond(request, "console/choose_bucket.html", context)


def _setting_url(name: str, bucket: str) -> str:
    """Return the tab that shows a setting; its form could show only one of several rules."""
    tab = handlers.EDITABLE[name].tab.lower()
    return f"{admin_url('bucket-settings', bucket=bucket)}#tab-{tab}"


@finder("Pages and actions", icon="overview", rank=0)
def find_pages_by_label(text: str) -> Iterator[Hit]:
    return _best_first(text, (Match.WHOLE_LABEL, Match.LABEL))


# Listed last, so that a bucket named "backups" comes before the page about backups.
@finder("Related pages", icon="overview", rank=90)
def find_pages_by_keyword(text: str) -> Iterator[Hit]:
    return _best_first(text, (Match.KEYWORDS, Match.MEANING))


def _best_first(text: str, wanted: Iterable[Match]) -> Iterator[Hit]:
    matches = [(match(text, hit.title, words, meaning), hit) for hit, words, meaning in _targets()]
    return (hit for level in wanted for found, hit in matches if found is level)


def _targets() -> Iterator[tuple[Hit, str, str]]:
    """Yield every page, action and bucket setting, with its keywords and its description."""
    for each in (*page_catalog.all_pages(), *page_catalog.ACTIONS):
        if url := each.url:
            hit = Hit(title=each.label, url=url, note=each.meaning, right=each.permission)
            yield hit, each.keywords, each.meaning
    for name, handler in handlers.EDITABLE.items():
        url = admin_url("choose-bucket", name=name)
        hit = Hit(title=handler.title, url=url, note="of a bucket", right="storage.view_bucket")
        yield hit, f"bucket {page_catalog.SETTING_KEYWORDS.get(name, '')}", ""
