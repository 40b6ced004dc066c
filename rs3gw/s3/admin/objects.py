"""The page of one object: what it is, where it is, its tags, its versions, and links to it."""

from collections.abc import Callable, Mapping
from dataclasses import dataclass

from django.conf import settings
from django.contrib import messages
from django.http import HttpRequest, HttpResponse, HttpResponseRedirect

from replication.log.errors import WriteIndeterminate
from replication.log.placement import holder_ids
from rs3gw.common.admin import trace_url
from rs3gw.common.errors import Rs3gwError
from rs3gw.common.pages import page, respond
from rs3gw.s3.admin.addresses import (
    address,
    asked_bucket,
    asked_key,
    demand,
)
from rs3gw.s3.admin.rows import Item, crumbs_of, download_url, folder_above, item_of, marks_of
from rs3gw.s3.encryption import CUSTOMER_KIND
from rs3gw.s3.objects import admin_actions
from rs3gw.s3.objects.links import Link, Wish, make_link
from rs3gw.s3.objects.previews import preview_of
from rs3gw.storage import listing, selectors
from rs3gw.storage.core.objects import Entry
from rs3gw.storage.errors import NoSuchKey
from rs3gw.storage.models import Bucket

VERSIONS_SHOWN = 100
HOLDERS_OF_PARTS_MAX = 100
LIFETIMES = ((3600, "1 hour"), (86_400, "1 day"), (604_800, "7 days"))


@dataclass(frozen=True, slots=True)
class Asked:
    request: HttpRequest
    bucket: Bucket
    key: str
    version_id: str | None


@page("buckets/object/", "object")
def show_object(request: HttpRequest) -> HttpResponse:
    bucket = asked_bucket(request)
    asked = Asked(request, bucket, asked_key(request), request.GET.get("version_id") or None)
    demand(request, "storage.view_objectversion")
    if request.method == "POST":
        return _act(asked)
    return _show(asked)


def _act(asked: Asked) -> HttpResponse:
    demand(asked.request, "storage.change_objectversion")
    act = _ACTIONS.get(asked.request.POST.get("action", ""), _no_action)
    try:
        link = act(asked)
    except WriteIndeterminate as error:
        messages.warning(asked.request, error.message)
    except Rs3gwError as error:
        messages.error(asked.request, error.message)
    else:
        if link is not None:
            return _show(asked, link)
    return HttpResponseRedirect(asked.request.get_full_path())


def _no_action(asked: Asked) -> None:
    messages.error(asked.request, "Unknown action.")


def _set_tags(asked: Asked) -> None:
    entry = admin_actions.get_version(asked.bucket, asked.key, asked.version_id)
    names = asked.request.POST.getlist("name")
    values = asked.request.POST.getlist("value")
    # Browsers remove line ends from a text field, so unchanged tags are recognised without them.
    known = {_line(name): (name, value) for name, value in entry.headers.tags.items()}
    tags = {}
    for sent_name, sent_value in zip(names, values, strict=False):
        name, value = known.get(sent_name, (sent_name, sent_value))
        if name:
            tags[name] = value if sent_value == _line(value) else sent_value
    admin_actions.set_tags(
        bucket=asked.bucket, key=asked.key, version_id=asked.version_id, tags=tags
    )
    messages.success(asked.request, "Saved the tags.")


def _line(text: str) -> str:
    return text.replace("\r", "").replace("\n", "")


def _restore(asked: Asked) -> None:
    version_id = asked.request.POST.get("version", "")
    admin_actions.restore_version(bucket=asked.bucket, key=asked.key, version_id=version_id)
    messages.success(asked.request, "Restored the version: it is the current one again.")


def _share(asked: Asked) -> Link:
    lifetimes = {str(seconds): seconds for seconds, _ in LIFETIMES}
    seconds = lifetimes.get(asked.request.POST.get("lifetime", ""), LIFETIMES[0][0])
    query = {"response-content-disposition": admin_actions.attachment(asked.key)}
    if asked.version_id:
        query["versionId"] = asked.version_id
    here = asked.request.build_absolute_uri("/")[:-1]
    return make_link(
        asked.bucket,
        Wish(key=asked.key, expires_seconds=seconds, query=query),
        endpoint=settings.RS3GW_PUBLIC_URL.rstrip("/") or here,
    )


_ACTIONS: Mapping[str, Callable[[Asked], Link | None]] = {
    "tags": _set_tags,
    "restore": _restore,
    "share": _share,
}


def _show(asked: Asked, link: Link | None = None) -> HttpResponse:
    bucket, key, version_id = asked.bucket, asked.key, asked.version_id
    entry = selectors.find_version(bucket, key, version_id)
    versions = _versions(bucket, key)
    if entry is None and not versions:
        messages.error(asked.request, NoSuchKey.default_message)
        return HttpResponseRedirect(address("browse", bucket=bucket.name, prefix=folder_above(key)))
    folder = folder_above(key)
    context = {
        "title": key[len(folder) :],
        "bucket": bucket,
        "key": key,
        "version_id": version_id,
        "crumbs": crumbs_of(bucket, folder),
        "entry": entry,
        "versions": versions,
        "link": link,
        "trace_url": trace_url(bucket.name, key, version_id or ""),
        "lifetimes": LIFETIMES,
        "move_url": address("move-objects", bucket=bucket.name, key=key),
        "whole_url": address("object", bucket=bucket.name, key=key),
        "delete_url": address("delete-objects", bucket=bucket.name, key=key, version_id=version_id),
        **(_details(bucket, entry) if entry is not None else {}),
    }
    if entry is not None and asked.request.user.has_perm("storage.change_objectversion"):
        context["preview"] = preview_of(entry)
    response = respond(asked.request, "s3/object.html", context)
    if link is not None:
        response["Cache-Control"] = "no-store"
    return response


def _versions(bucket: Bucket, key: str) -> list[Item]:
    found = listing.list_versions(bucket=bucket, prefix=key, max_keys=VERSIONS_SHOWN)
    return [item_of(bucket, entry, is_version=True) for entry in found.entries if entry.key == key]


def _details(bucket: Bucket, entry: Entry) -> dict[str, object]:
    bodies = entry.bodies()[:HOLDERS_OF_PARTS_MAX]
    headers = entry.headers
    return {
        "download_url": download_url(bucket, entry.key, entry.version_id),
        "has_foreign_key": headers.encryption.get("alg") == CUSTOMER_KIND,
        "holders": sorted({node for sha256, _ in bodies for node in holder_ids(sha256)}),
        "marks": marks_of(bucket, entry),
        "tags": sorted(headers.tags.items()),
        "free_tags": range(min(2, admin_actions.OBJECT_TAGS_MAX - len(headers.tags))),
        "metadata": sorted(headers.metadata.items()),
        "lock": headers.lock,
    }
