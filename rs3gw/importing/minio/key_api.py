"""Serves `/api/takeover/keys/`: the review of the access keys from MinIO's drives.

When a node takes over the drives of a stopped MinIO, it imports MinIO's keys and public buckets.
MinIO may have locked some of these out by means that rs3gw does not have. These views list such
keys and buckets, and let an admin turn them off, turn them on, or keep them as they are.
`key_decisions` does the work.

The review is that list, and an item is one key or bucket in it. Two states call for a decision: an
item in `to_review` works now, and an item in `held` was imported turned off. Every view returns the
review as it is after the request.

`@operation` gives a method its name in the OpenAPI schema, and the serializer (`answer`) for the
dataclass that it returns. The docstrings of the methods appear in that schema. `Access` names the
permission that a GET (`read`) or a POST (`change`) needs.
"""

from rest_framework.request import Request
from rest_framework.views import APIView

from rs3gw.common.rest.api_access import Access
from rs3gw.common.rest.api_operations import operation, serializer_of
from rs3gw.common.rest.api_paths import api_path
from rs3gw.importing.minio import key_decisions
from rs3gw.importing.minio.key_decisions import KeyReview, ReviewedItem

PERMISSION = "s3.change_accesskey"

# `serializer_of` takes a dataclass, its name in the schema, and help texts for its fields as
# keywords. It remembers each serializer that it builds. That is why the first result is not
# assigned: the second call finds that serializer for the `ReviewedItem`s inside a `KeyReview`.
serializer_of(
    ReviewedItem,
    "MinioReviewedItem",
    state="to_review: it works, although MinIO may have refused it. held: it arrived turned off, "
    "although MinIO may have admitted it. on, off: no decision is needed.",
    is_certain="Whether MinIO is known to have refused the key.",
    removed_policy="The policy that a bucket had before it was made private.",
)
ReviewSerializer = serializer_of(
    KeyReview,
    "MinioKeyReview",
    to_review="The number of items in the state to_review.",
    held="The number of items in the state held.",
    unknown="Why further keys may have been locked out at MinIO; empty if the review is complete.",
)


class KeysView(APIView):
    access = Access(read=PERMISSION)

    @operation("takeover_keys", answer=ReviewSerializer)
    def get(self, request: Request) -> KeyReview:
        """Show the keys and public buckets from MinIO's drives that MinIO may have restricted."""
        return key_decisions.current()


class TurnOffView(APIView):
    access = Access(change=PERMISSION)

    @operation("takeover_turn_off_keys", answer=ReviewSerializer)
    def post(self, request: Request) -> KeyReview:
        """Turn off the keys in the state to_review, and make the buckets in that state private."""
        return key_decisions.turn_off(author=request.user.get_username())


class TurnOnView(APIView):
    access = Access(change=PERMISSION)

    @operation("takeover_turn_on_keys", answer=ReviewSerializer)
    def post(self, request: Request) -> KeyReview:
        """Turn on the keys in the state held."""
        return key_decisions.turn_on(author=request.user.get_username())


class KeepView(APIView):
    access = Access(change=PERMISSION)

    @operation("takeover_keep_keys", answer=ReviewSerializer)
    def post(self, request: Request) -> KeyReview:
        """Leave all keys and buckets as they are, and end the warnings about them."""
        return key_decisions.keep(author=request.user.get_username())


urlpatterns = [
    api_path("takeover/keys/", KeysView.as_view(), name="takeover-keys"),
    api_path("takeover/keys/turn-off/", TurnOffView.as_view(), name="takeover-turn-off-keys"),
    api_path("takeover/keys/turn-on/", TurnOnView.as_view(), name="takeover-turn-on-keys"),
    api_path("takeover/keys/keep/", KeepView.as_view(), name="takeover-keep-keys"),
]
