"""The search in a bucket, the sizes of its folders, and what takes its space.

Each response is one step, with a form for the next one that `steps.js` submits.
"""

from dataclasses import asdict
from typing import Any
from urllib.parse import unquote

from django import forms
from django.http import HttpRequest, HttpResponse
from django.views.decorators.http import require_POST, require_safe

from rs3gw.common.units import parse_count
from rs3gw.common.web.form_fields import MomentField, SizeField
from rs3gw.common.web.pages import errors_as_messages, page, respond
from rs3gw.people.members import NotForMember
from rs3gw.s3.admin.addresses import admin_url, requested_bucket, require_permission
from rs3gw.s3.admin.bucket_head import head_of
from rs3gw.s3.admin.rows import breadcrumbs, download_url, encode_key
from rs3gw.s3.finding import index_batches, space_report
from rs3gw.s3.finding.core.space_tally import SpaceUsed
from rs3gw.s3.finding.folder_sizes import Remainder, count_folders
from rs3gw.s3.finding.object_search import CONTAINS_CHARS_MAX, Criteria, search
from rs3gw.s3.member_access import READER_PAGE
from rs3gw.storage.models import Bucket
from rs3gw.storage.selectors import usage_of

MATCHES_PER_PAGE = 100


class SearchForm(forms.Form):
    contains = forms.CharField(label="Name contains", required=False, max_length=CONTAINS_CHARS_MAX)
    find = forms.CharField(label="Starts with exactly", required=False, strip=False)
    size_min = SizeField(label="At least", required=False, help_text="Such as 100 MiB.")
    size_max = SizeField(label="At most", required=False)
    modified_after = MomentField(label="Changed since", required=False, help_text="Or: 3 days ago.")
    modified_before = MomentField(label="Changed before", required=False)

    def criteria(self) -> Criteria:
        return Criteria(**{name: one for name, one in self.cleaned_data.items() if name != "find"})

    def clean(self) -> None:
        for name, problem in self.criteria().problems().items():
            self.add_error(name, problem)


def _key(request: HttpRequest, name: str) -> str:
    """Return a parameter that `encode_key` wrote."""
    return unquote(request.GET.get(name, "")).replace("\0", "")


def _count(request: HttpRequest, name: str) -> int:
    return parse_count(request.GET.get(name, "")) or 0


def _requested_folder(request: HttpRequest) -> tuple[Bucket, str]:
    require_permission(request, "storage.view_objectversion")
    return requested_bucket(request), _key(request, "in") or request.GET.get("prefix", "")


def _page_context(request: HttpRequest, bucket: Bucket, prefix: str) -> dict[str, Any]:
    return {
        "bucket": bucket,
        "head": head_of(request, bucket),
        "crumbs": breadcrumbs(bucket, prefix),
        "prefix_code": encode_key(prefix),
        "expected": None if prefix else usage_of(bucket),
    }


@page("buckets/find/", "find-objects", members=READER_PAGE)
@require_safe
def find_objects(request: HttpRequest) -> HttpResponse:
    bucket, prefix = _requested_folder(request)
    form = SearchForm(request.GET)
    context = {"title": "Find objects", "form": form, **_page_context(request, bucket, prefix)}
    if form.is_valid():
        with errors_as_messages(request):
            context |= _search_step(request, bucket, prefix, form)
    return respond(request, "s3/find.html", context)


def _search_step(
    request: HttpRequest, bucket: Bucket, prefix: str, form: SearchForm
) -> dict[str, Any]:
    earlier = _count(request, "found")
    step = search(
        bucket,
        form.criteria(),
        prefix=prefix + form.cleaned_data["find"],
        start_after=_key(request, "after"),
        limit=MATCHES_PER_PAGE - earlier % MATCHES_PER_PAGE,
    )
    progress = {
        "found": earlier + len(step.entries),
        "searched": _count(request, "searched") + step.searched_count,
        "after": encode_key(step.next_start_after),
    }
    return {
        **progress,
        "step": step,
        "matches": [
            (entry, entry.key[len(prefix) :], download_url(bucket, entry.key, None))
            for entry in step.entries
        ],
        "is_full": len(step.entries) == step.keys_max,
        "next_fields": [
            (name, value)
            for name, value in {**request.GET.dict(), **progress}.items()
            if name.removesuffix("_zone") in {*form.fields, *progress, "bucket", "in", "prefix"}
        ],
    }


def first_folder_sizes(
    bucket: Bucket, prefix: str, folders: list[str]
) -> tuple[dict[str, SpaceUsed], str]:
    """Return the sizes that one batch gives, and the URL of the next step or ""."""
    if not folders:
        return {}, ""
    try:
        done, left = count_folders(bucket, prefix, Remainder(folders[0], folders[-1]), seconds=0)
    except NotForMember:
        return {}, ""
    return {one.key: one for one in done}, _sizes_url(bucket, prefix, left)


def _sizes_url(bucket: Bucket, prefix: str, left: Remainder | None) -> str:
    if left is None:
        return ""
    fields = {name: str(value) for name, value in asdict(left).items()}
    return admin_url("folder-sizes", bucket=bucket.name, prefix=prefix, **fields)


@page("buckets/folder-sizes/", "folder-sizes", members=READER_PAGE)
@require_safe
def more_folder_sizes(request: HttpRequest) -> HttpResponse:
    bucket, prefix = _requested_folder(request)
    start, last = request.GET.get("start", ""), request.GET.get("last_folder", "")
    given = Remainder(start, last, _count(request, "object_count"), _count(request, "size_bytes"))
    done, left = count_folders(bucket, prefix, given, seconds=index_batches.STEP_SECONDS)
    context = {
        "sizes": [(encode_key(one.key), one) for one in done],
        "left": left,
        "next_url": _sizes_url(bucket, prefix, left),
    }
    return respond(request, "s3/folder_sizes.html", context)


@page("buckets/space/", "bucket-space", members=READER_PAGE)
@require_safe
def show_space(request: HttpRequest) -> HttpResponse:
    return _space_page(request, None)


@page("buckets/space/next/", "bucket-space-next", members=READER_PAGE)
@require_POST
def continue_space(request: HttpRequest) -> HttpResponse:
    return _space_page(request, request.POST.get("cursor", ""))


def _space_page(request: HttpRequest, cursor: str | None) -> HttpResponse:
    bucket, prefix = _requested_folder(request)
    context = {"title": "What takes the space", **_page_context(request, bucket, prefix)}
    with errors_as_messages(request):
        if cursor is None:
            context["report"] = space_report.first_step(bucket, prefix)
        else:
            context["report"] = space_report.next_step(bucket, cursor)
    return respond(request, "s3/space.html", context)
