"""`/api/storage-classes/`."""

from typing import Any

from drf_spectacular.utils import extend_schema_field
from rest_framework import serializers
from rest_framework.request import Request
from rest_framework.views import APIView

from cluster.relay.node_views import NodeOwnedView
from replication.models import StorageClass
from rs3gw.common.rest.api_access import ANY_LOGIN, Access
from rs3gw.common.rest.api_operations import (
    Data,
    ModelSerializer,
    Serializer,
    operation,
    serializer_of,
)
from rs3gw.common.rest.api_paths import api_path
from rs3gw.s3.tiers import classes

CostSerializer = serializer_of(
    classes.Cost,
    "StorageClassCost",
    stored_bytes="Bytes at the endpoint, as last counted.",
    moved_bytes="Bytes sent to the endpoint so far.",
    read_bytes="Bytes read back from the endpoint so far.",
    freed_bytes="Bytes deleted from the disks of all nodes so far.",
)


class StorageClassSerializer(ModelSerializer):
    """A storage class at an S3 endpoint."""

    folder = serializers.CharField(
        read_only=True, help_text="Folder in the bucket that holds the objects of this class."
    )
    cost = serializers.SerializerMethodField()

    class Meta:
        model = StorageClass
        fields = [*classes.FIELDS, "folder", "cost"]

    @extend_schema_field(CostSerializer)
    def get_cost(self, tier: StorageClass) -> object:
        return CostSerializer(classes.cost(tier)).data


class StorageClassesSerializer(Serializer):
    """All storage classes at S3 endpoints."""

    results = StorageClassSerializer(many=True)


class StorageClassChangeSerializer(ModelSerializer):
    """The fields of a storage class that can be changed; those that are left out stay."""

    class Meta:
        model = StorageClass
        fields = ["endpoint_class", "brings_back"]

    def __init__(self, *args: Any, **kwargs: Any) -> None:
        # Otherwise a form without `brings_back` would turn it off.
        kwargs["partial"] = True
        super().__init__(*args, **kwargs)


class ClassesView(APIView):
    access = Access(read=ANY_LOGIN, change="replication.change_storageclass")

    @operation("storage_classes_list", answer=StorageClassesSerializer)
    def get(self, request: Request) -> object:
        """List the storage classes with their cost in bytes."""
        return {"results": StorageClass.objects.all()}

    @operation(
        "storage_classes_create",
        body=StorageClassSerializer,
        answer=StorageClassSerializer,
        status=201,
    )
    def post(self, request: Request, data: Data) -> object:
        """Map a storage class to a bucket at a connected S3 endpoint, which is tested first."""
        return classes.create(data, author=request.user.get_username())


class ClassView(APIView):
    access = Access(read=ANY_LOGIN, change="replication.change_storageclass")

    @operation("storage_classes_read", answer=StorageClassSerializer)
    def get(self, request: Request, name: str) -> object:
        """Return a storage class with its cost in bytes."""
        return classes.get(name)

    @operation(
        "storage_classes_change", body=StorageClassChangeSerializer, answer=StorageClassSerializer
    )
    def patch(self, request: Request, data: Data, name: str) -> object:
        """Choose the class at the endpoint, or start or stop bringing the objects back."""
        return classes.change(classes.get(name), **data, author=request.user.get_username())

    @operation("storage_classes_delete", status=204)
    def delete(self, request: Request, name: str) -> None:
        """Remove a storage class that holds nothing."""
        classes.remove(classes.get(name), author=request.user.get_username())


class ConfirmView(NodeOwnedView):
    access = Access(change="replication.change_storageclass")

    @operation("storage_classes_confirm_restore", status=204)
    def post(self, request: Request, name: str) -> None:
        """Let a restored node write and delete at the endpoint; the original must be gone."""
        classes.confirm_restore(classes.get(name))


urlpatterns = [
    api_path("storage-classes/", ClassesView.as_view(), "storage-classes"),
    api_path("storage-classes/<str:name>/", ClassView.as_view(), "storage-class"),
    api_path(
        "storage-classes/<str:name>/confirm-restore/",
        ConfirmView.as_view(),
        "storage-class-confirm",
    ),
]
