"""How long a bucket keeps its history, by REST."""

from dataclasses import asdict

from rest_framework import serializers
from rest_framework.request import Request
from rest_framework.views import APIView

from replication.log import bucket_history
from rs3gw.common.api_operations import Data, Serializer, operation
from rs3gw.storage import history, selectors
from rs3gw.storage.core.history import History


class BucketHistorySerializer(Serializer):
    """How long overwritten and deleted versions are protected."""

    days = serializers.IntegerField(help_text="0 turns history off.")
    delete_older = serializers.BooleanField(default=False, help_text="Delete versions afterwards.")
    complete_since = serializers.DateTimeField(
        read_only=True, allow_null=True, help_text="From then on no version is missing."
    )


def _setting(name: str) -> Data:
    bucket = selectors.get_bucket(name)
    kept = History.from_text(bucket.history)
    return asdict(kept) | {"complete_since": history.complete_since(bucket)}


class BucketHistoryView(APIView):
    """The history setting of a bucket."""

    @operation("buckets_history_retrieve", answer=BucketHistorySerializer)
    def get(self, request: Request, name: str) -> Data:
        """Return how long the bucket keeps its history."""
        return _setting(name)

    @operation(
        "buckets_history_update", body=BucketHistorySerializer, answer=BucketHistorySerializer
    )
    def put(self, request: Request, data: Data, name: str) -> Data:
        """Set how long the bucket keeps its history in this region. This turns versioning on."""
        bucket_history.save(selectors.get_bucket(name), **data, author=request.user.get_username())
        return _setting(name)
