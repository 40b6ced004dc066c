"""The checklist on a new node's overview, and its test object."""

from dataclasses import dataclass

from django.contrib import messages
from django.contrib.auth.decorators import permission_required
from django.http import HttpRequest, HttpResponse
from django.shortcuts import redirect
from django.views.decorators.http import require_POST

from replication.log.writes import object_writes
from replication.models import BucketReplicationConfig
from replication.regions.agreed import mirror_terms
from replication.regions.mirrors.api import PERMISSION as MIRROR_PERMISSION
from rs3gw.common.web.admin import trace_url
from rs3gw.common.web.buttons import Button
from rs3gw.common.web.pages import errors_as_messages, page, redirect_back
from rs3gw.storage import blobs
from rs3gw.storage.core.objects import ObjectHeaders
from rs3gw.storage.models import Bucket, ObjectVersion
from rs3gw.storage.selectors import SERVED_STATES

TEST_KEY = "rs3gw-test-object.txt"
TEST_TEXT = b"Written from the overview of rs3gw to show where it arrives. You may delete it.\n"


@dataclass(frozen=True, slots=True)
class Step:
    """An item of the checklist, with a button if it can be done here."""

    text: str
    is_done: bool
    button: Button | None = None


def first_steps(*, has_others: bool, has_regions: bool) -> tuple[Step, ...]:
    """Return the checklist; empty when everything on it is done."""
    mirrors = mirror_terms.active_mirrors()
    # A standby refuses the remaining steps: its buckets and objects come from the main region.
    if any(mirror_terms.main_region(mirror) == mirror.region for mirror in mirrors):
        return ()
    has_bucket = Bucket.objects.filter(state__in=SERVED_STATES).exists()
    has_copy = has_others or bool(mirrors)
    has_copy = has_copy or (has_regions and BucketReplicationConfig.objects.exists())
    has_object = ObjectVersion.objects.exists()
    if has_bucket and has_copy and has_object:
        return ()
    new_bucket = Button("New bucket", "admin:storage_bucket_add")
    mirror = Button("Set up a mirror", "admin:mirrors", permission=MIRROR_PERMISSION)
    needs = "storage.change_objectversion"
    write = Button("Write it", "admin:test-object", field="object", value="test", permission=needs)
    return (
        Step("This node is up", is_done=True),
        Step("Keep a second copy: in another region, or on more nodes", has_copy, mirror),
        Step("Create a bucket", has_bucket, new_bucket),
        Step(
            "Write a test object, and see where it arrives",
            has_object,
            write if has_bucket else None,
        ),
    )


@page("test-object/", "test-object")
@require_POST
@permission_required("storage.change_objectversion", raise_exception=True)
def write_test_object(request: HttpRequest) -> HttpResponse:
    """Write a small object, if possible to a bucket with a rule, and show where it arrives."""
    served = Bucket.objects.filter(state__in=SERVED_STATES).order_by("pk")
    rules = BucketReplicationConfig.in_effect.filter(is_enabled=True)
    replicated = list(rules.values_list("bucket", flat=True).distinct()[:100])
    bucket = served.filter(name__in=replicated).first() or served.first()
    if bucket is None:
        messages.error(request, "There is no bucket yet. Create one first.")
        return redirect_back(request)
    with errors_as_messages(request):
        object_writes.put_object(
            bucket=bucket,
            key=TEST_KEY,
            body=blobs.stage([TEST_TEXT]),
            headers=ObjectHeaders(content_type="text/plain"),
        )
        messages.success(request, f"Wrote {TEST_KEY} to {bucket.name}.")
        return redirect(trace_url(bucket.name, TEST_KEY))
    return redirect_back(request)
