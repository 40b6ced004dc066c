"""`/api/cluster/secret`: replaces the secret that members sign with."""

from rest_framework.request import Request
from rest_framework.views import APIView

from cluster.services import secret_rotation
from cluster.services.secret_rotation import MemberUse, Progress
from rs3gw.common.rest.api_access import ANY_LOGIN, Access
from rs3gw.common.rest.api_operations import operation, serializer_of

MemberUseSerializer = serializer_of(
    MemberUse, signs_with="Name of a secret; empty before any rotation."
)
SecretRotationSerializer = serializer_of(
    Progress,
    "SecretRotation",
    newest="Name of the newest secret; empty before any.",
    accepted="Secrets that the answering node accepts.",
    is_over="Whether all nodes sign with the newest secret and accept no other.",
)


class SecretView(APIView):
    # The cluster secret decides who is a member, as a join token does.
    access = Access(read=ANY_LOGIN, change="cluster.change_jointoken")

    @operation("cluster_secret_retrieve", answer=SecretRotationSerializer)
    def get(self, request: Request) -> object:
        """Return which member signs with which secret."""
        return secret_rotation.progress()

    @operation("cluster_secret_rotate", answer=SecretRotationSerializer, status=202)
    def post(self, request: Request) -> object:
        """Create a new secret; the members change to it without interruption."""
        secret_rotation.rotate(author=request.user.get_username())
        return secret_rotation.progress()
