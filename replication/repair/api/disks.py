"""The REST API that lists, adds, drains, replaces and removes the disks of one node.

A disk is a folder in which a node stores objects. To *drain* a disk means to move all its objects
to the node's other disks. Each change that moves objects answers with the background job that does
so. `NodeOwnedView` passes a request on to the node that it names, so the code here always works on
this node's disks.

`serializer_of` builds and registers a serializer for a dataclass. Its keywords give the help texts
of the fields. Those texts, and the docstrings of the serializers and operations, are published in
the OpenAPI schema.
"""

from collections.abc import Iterator
from contextlib import contextmanager
from typing import Any

from drf_spectacular.utils import (
    OpenApiParameter,
    extend_schema,
    extend_schema_serializer,
    extend_schema_view,
)
from rest_framework import serializers, viewsets
from rest_framework.decorators import action
from rest_framework.request import Request

from cluster.relay.node_views import NodeOwnedView
from replication.models import HealingJob
from replication.repair.api.answers import AnswersSerializer
from replication.repair.api.healing import JobSerializer
from replication.repair.core.disk_advice import DiskStep
from replication.repair.healing import disk_jobs, disk_reports, lost_objects
from replication.repair.healing.disk_reports import DiskReport
from replication.repair.healing.lost_objects import LostObject, LostObjects
from replication.repair.protection import disk_guide, protection_status, region_answers
from rs3gw.common.rest.api_access import Access
from rs3gw.common.rest.api_operations import Data, Serializer, operation, serializer_of
from rs3gw.people.core.roles import ADMIN_ONLY
from rs3gw.storage.disks import disk_changes
from rs3gw.storage.errors import DiskNotMounted

DiskSerializer = serializer_of(
    DiskReport,
    "Disk",
    path="Empty for a disk that was replaced or removed.",
    has_failed="Whether its copies do not count, or it could not be set up.",
    objects_at_risk="Objects that have one copy fewer because of it; an estimate above 2,000.",
    job="The healing job that refills, drains or fills it.",
    seconds_left="null unless that job is getting further.",
    former_path="Where a disk was before it was replaced or removed.",
    drive="Its `drives` in words; empty if they cannot be seen.",
    drive_warning="Why SMART expects it to fail.",
    is_assumed_separate="Whether the node cannot see if it shares hardware with another disk.",
    is_being_read="Whether the node is still finding out which files it has.",
)
serializer_of(
    DiskStep,
    drive="Device, model and serial number, as far as they are known.",
    command="To run on that node after the `instructions`; empty if there is nothing to run.",
    percent="How much of its data is rebuilt; null if no job reports that.",
    seconds_left="null unless the rebuild is getting further.",
    obstacle="What holds the rebuild up.",
)
GuideSerializer = serializer_of(
    disk_guide.DiskGuide,
    headline="The same as `may_fail.headline`.",
    disks_may_fail="The same as `may_fail.disks`.",
)
serializer_of(
    LostObject,
    has_other_copy="Whether the nodes of this region that answer have a copy, or enough pieces.",
    other_region="If none has: a paired region from which they are read and fetched.",
)
LostObjectsSerializer = serializer_of(
    LostObjects, next_after="`after` of the next page; this one may be short or empty."
)
# Declares the path parameter `id` for the OpenAPI schema.
_ID = extend_schema(parameters=[OpenApiParameter("id", str, OpenApiParameter.PATH)])


@extend_schema_serializer(many=False)
class DiskListSerializer(AnswersSerializer):
    """The disks of this node."""

    results = DiskSerializer(many=True)
    guide = GuideSerializer()


class DiskJobSerializer(Serializer):
    """How fast objects are moved."""

    limit_bytes_per_second = serializers.IntegerField(
        min_value=0,
        max_value=2**40,
        default=0,
        help_text="0 for the limit of RS3GW_HEAL_BYTES_PER_SECOND.",
    )


class NewFolderSerializer(DiskJobSerializer):
    """Whether the folder must be a mounted disk."""

    allow_shared = serializers.BooleanField(
        required=False,
        allow_null=True,
        help_text="Use the folder even if it is on the system's or another disk's file system.",
    )


class NewDiskSerializer(NewFolderSerializer):
    """A disk to add."""

    path = serializers.CharField(max_length=200, help_text="An existing folder, such as /mnt/d.")


class ReplacementSerializer(NewFolderSerializer):
    """The disk that replaces another."""

    path = serializers.CharField(
        max_length=200, default="", allow_blank=True, help_text="By default, that of the old disk."
    )


class LostQuerySerializer(Serializer):
    after = serializers.IntegerField(min_value=0, max_value=2**62, default=0)


@contextmanager
def _naming_confirmation() -> Iterator[None]:
    """Add a hint about the field `allow_shared` to the error for a folder that is not mounted.

    The hint is on a line of its own, because the command line replaces that line with a question.
    """
    try:
        yield
    except DiskNotMounted as error:
        hint = "To use the folder all the same, set allow_shared."
        raise DiskNotMounted(f"{error.message}\n{hint}") from None


@extend_schema_view(retrieve=_ID, destroy=_ID, drain=_ID, replace=_ID)
class DiskViewSet(NodeOwnedView, viewsets.ViewSet):
    """The disks of this node."""

    access = Access(read="cluster.view_node", change=ADMIN_ONLY)
    lookup_field = "id"

    @operation("disks_list", answer=DiskListSerializer)
    def list(self, request: Request) -> dict[str, Any]:
        """Return each disk with its state, its space and its job."""
        protection = protection_status.current()
        answers = region_answers.current(protection)
        guide = disk_guide.current(protection, answers["may_fail"])
        return {"results": disk_reports.local_reports(), "guide": guide, **answers}

    @operation("disks_retrieve", answer=DiskSerializer)
    def retrieve(self, request: Request, **path: str) -> DiskReport:
        """Return one disk."""
        disk_id = disk_changes.named(path["id"]).id
        return next(report for report in disk_reports.local_reports() if report.id == disk_id)

    @operation("disks_create", body=NewDiskSerializer, answer=JobSerializer, status=201)
    def create(self, request: Request, data: Data) -> HealingJob:
        """Add a disk, and start to move its share of the objects to it."""
        with _naming_confirmation():
            return disk_jobs.add(**data, author=request.user.get_username())

    @operation("disks_destroy", status=204)
    def destroy(self, request: Request, **path: str) -> None:
        """Give up a disk that was drained or has failed. Its files are not deleted."""
        disk_jobs.remove(path["id"])

    @operation("disks_drain", body=DiskJobSerializer, answer=JobSerializer, status=201)
    @action(detail=True, methods=["post"], access=Access(change="replication.change_healingjob"))
    def drain(self, request: Request, data: Data, **path: str) -> Any:
        """Start to move all objects to the other disks; the ID `data` is the data directory."""
        return disk_jobs.drain(path["id"], **data, author=request.user.get_username())

    @operation("disks_replace", body=ReplacementSerializer, answer=JobSerializer, status=201)
    @action(detail=True, methods=["post"])
    def replace(self, request: Request, data: Data, **path: str) -> Any:
        """Give up a failed or drained disk, and use the empty folder as the new one."""
        with _naming_confirmation():
            return disk_jobs.replace(path["id"], **data, author=request.user.get_username())

    @operation("disks_lost_objects", query=LostQuerySerializer, answer=LostObjectsSerializer)
    @action(detail=False, url_path="lost-objects")
    def lost(self, request: Request, data: Data) -> Any:
        """Return the objects whose copies were on failed disks, and are not restored yet."""
        return lost_objects.page(data["after"])
