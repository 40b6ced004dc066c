"""The next step on the overview, and the test object of a new node."""

from dataclasses import dataclass

from django.contrib import messages
from django.contrib.auth.decorators import permission_required
from django.http import HttpRequest, HttpResponse
from django.shortcuts import redirect
from django.views.decorators.http import require_POST

from replication.log.writes import object_writes
from replication.models import BucketReplicationConfig
from replication.regions.agreed import mirror_terms
from replication.repair.protection import disk_guide, region_answers
from replication.repair.protection.protection_status import CountedProtection
from rs3gw.common.web.admin import trace_url
from rs3gw.common.web.buttons import Button
from rs3gw.common.web.pages import errors_as_messages, page, redirect_back
from rs3gw.console.checklist.checklist_items import Checklist
from rs3gw.storage.core.objects import ObjectHeaders
from rs3gw.storage.disks import blobs
from rs3gw.storage.models import Bucket, ObjectVersion
from rs3gw.storage.selectors import SERVED_STATES

TEST_KEY = "rs3gw-test-object.txt"
TEST_TEXT = b"Written from the overview of rs3gw to show where it arrives. You may delete it.\n"
# Items of the checklist that protect data without another machine.
MOST_URGENT = ("backup", "alerts")


@dataclass(frozen=True, slots=True)
class Step:
    """Something to do, with a button if it can be done in the admin."""

    title: str
    advice: str
    button: Button | None
    command: str = ""


def step_for_disks(protection: CountedProtection) -> Step | None:
    """Return the first step for a disk that has failed; it comes before all other steps."""
    if not (steps := disk_guide.steps(protection)):
        return None
    button = Button("Show the steps", "admin:disks", permission="cluster.view_node")
    return Step(steps[0].title, f"{region_answers.may_fail(protection).headline}.", button)


def first_step() -> Step | None:
    """Return the next step towards the first object; None once there is one."""
    mirrors = mirror_terms.active_mirrors()
    # A standby refuses these steps: its buckets and objects come from the main region.
    if any(mirror_terms.main_region(mirror) == mirror.region for mirror in mirrors):
        return None
    if not Bucket.objects.filter(state__in=SERVED_STATES).exists():
        new = Button("New bucket", "admin:storage_bucket_add", permission="storage.add_bucket")
        return Step("Create a bucket", "A bucket holds objects. Any S3 client can create one.", new)
    if ObjectVersion.objects.exists():
        return None
    needs = "storage.change_objectversion"
    write = Button("Write it", "admin:test-object", field="object", value="test", permission=needs)
    return Step("Write a test object", "You will see where it is stored.", write)


def step_towards_production(checklist: Checklist) -> Step | None:
    to_do = (item for item in checklist.items if item.is_open)
    item = min(to_do, key=lambda one: one.id not in MOST_URGENT, default=None)
    return Step(item.task, item.advice, item.button, item.command) if item else None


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
