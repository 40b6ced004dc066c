"""Serves `/api/takeover/keys/`, where an admin decides about doubtful access keys from MinIO.

In a "takeover", a node imports the access keys and public buckets from the drives of a stopped
MinIO. MinIO may have blocked some of these through settings that rs3gw cannot reproduce. The list
of those keys and buckets is the *review*, and each is an *item*. Two states call for a decision:

- `to_review`: The item works now, although MinIO may have refused it. It can be turned off.
- `held`: The key was imported turned off, although MinIO may have admitted it. It can be turned on.

Each POST decides about all such items at once, and returns the updated review. `key_decisions` does
the work.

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

# `serializer_of` builds a serializer from a dataclass, a name for the schema, and help texts for
# the fields as keywords. It also remembers the serializer. The first call is made only for that
# effect: the second call then finds that serializer for the `ReviewedItem`s inside a `KeyReview`.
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
