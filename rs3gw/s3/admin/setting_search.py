"""Bucket settings in the search of the top bar, and the page that asks for their bucket."""

from collections.abc import Iterator

from django.http import Http404, HttpRequest, HttpResponse, HttpResponseRedirect

from rs3gw.common.web.page_matching import match
from rs3gw.common.web.pages import page, respond
from rs3gw.common.web.search import Hit, register_finder
from rs3gw.people import current_login, members
from rs3gw.s3.admin.addresses import admin_url, require_of_staff
from rs3gw.s3.setting_handlers import handlers
from rs3gw.storage import selectors

BUCKETS_SHOWN = 50
# Other words that people search for, such as Amazon's and MinIO's terms.
KEYWORDS = {
    "history": "ransomware point in time restore undelete rewind",
    "versioning": "versions",
    "object_lock": "worm retention legal hold compliance governance immutable",
    "encryption": "sse kms encrypt",
    "tagging": "tagging labels",
    "quota": "size limit",
    "lifecycle": "ilm expire expiry expiration transition",
    "notification": "events webhooks",
    "conflict_resolution": "resolution",
    "delete_guard": "ransomware protection",
    "public_access_block": "block anonymous",
    "policy": "permissions anonymous",
    "ownership": "ownership",
    "acl": "acls",
    "logging": "server logging",
    "consistency": "consistency quorum synchronous async",
}


@register_finder(
    "Bucket settings", icon="settings", right="storage.view_bucket", rank=12, knows_members=True
)
def search_settings(text: str) -> Iterator[Hit]:
    user = current_login.person()
    is_owner = bool(members.owned_accounts(user))
    for name, handler in handlers.EDITABLE.items():
        is_offered = not members.is_member(user) or (is_owner and handler.is_for_team_owners)
        if is_offered and match(text, handler.title, f"bucket {KEYWORDS.get(name, '')}", ""):
            yield Hit(title=handler.title, url=admin_url("choose-bucket", name=name))


@page("buckets/choose/", "choose-bucket", members=members.any_owner)
def choose_bucket_page(request: HttpRequest) -> HttpResponse:
    """Ask for the bucket whose setting the user has searched for."""
    require_of_staff(request, "storage.view_bucket")
    name, find = request.GET.get("name", ""), request.GET.get("find", "").replace("\0", "")
    if name not in handlers.EDITABLE:
        raise Http404("A bucket has no such setting.")
    owners = None if request.user.is_staff else members.owned_accounts(request.user)
    buckets = selectors.search_buckets(find, limit=BUCKETS_SHOWN + 1, owners=owners)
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
    return respond(request, "s3/choose_bucket.html", context)


def _setting_url(name: str, bucket: str) -> str:
    """Return the tab that shows a setting; its form could show only one of several rules."""
    tab = handlers.EDITABLE[name].tab.lower()
    return f"{admin_url('bucket-settings', bucket=bucket)}#tab-{tab}"
