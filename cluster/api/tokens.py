"""`/api/cluster/join-tokens`: join tokens and the nodes that use them."""

from typing import Any

from rest_framework import serializers, status
from rest_framework.request import Request
from rest_framework.response import Response
from rest_framework.views import APIView

from cluster.models import JoinToken
from cluster.services import join_notices, join_tokens
from rs3gw.common.rest.api_access import ANY_LOGIN, Access
from rs3gw.common.rest.api_operations import Data, operation

DAY_SECONDS = 86_400


class JoinTokenSerializer(serializers.ModelSerializer[JoinToken]):
    """A join token and the node that uses it."""

    state = serializers.SerializerMethodField(
        help_text="open, waiting, approved, refused, revoked, used or expired."
    )

    class Meta:
        model = JoinToken
        fields = [
            "token_id",
            "state",
            "is_preapproved",
            "node_id",
            "address",
            "version",
            "fingerprint",
            "created_by",
            "created_at",
            "expires_at",
            "changed_by",
            "changed_at",
        ]

    def get_state(self, row: JoinToken) -> str:
        return join_tokens.display_state(row)


class JoinTokensSerializer(serializers.Serializer[object]):
    """All tokens, the newest first."""

    tokens = JoinTokenSerializer(many=True)


class NewJoinTokenSerializer(serializers.Serializer[Any]):
    """Lifetime and approval of a new token."""

    expires_seconds = serializers.IntegerField(
        default=DAY_SECONDS,
        min_value=int(join_tokens.LIFETIME_SECONDS_MIN),
        max_value=int(join_tokens.LIFETIME_SECONDS_MAX),
    )
    is_preapproved = serializers.BooleanField(
        default=False, help_text="The node joins without waiting for approval."
    )


class MadeJoinTokenSerializer(JoinTokenSerializer):
    """A new token, with its text."""

    token = serializers.CharField(help_text="The token. It cannot be read again.")
    command = serializers.CharField(help_text="What to run on the new node.")
    notice = serializers.CharField(help_text="What a further node changes; may be empty.")

    class Meta(JoinTokenSerializer.Meta):
        fields = [*JoinTokenSerializer.Meta.fields, "token", "command", "notice"]


class JoinTokensView(APIView):
    access = Access(read=ANY_LOGIN, change="cluster.change_jointoken")

    @operation("cluster_join_tokens_list", answer=JoinTokensSerializer)
    def get(self, request: Request) -> object:
        """Return all tokens, and the nodes that wait with them."""
        return {"tokens": JoinToken.objects.all()}

    @operation(
        "cluster_join_tokens_create",
        body=NewJoinTokenSerializer,
        answer=MadeJoinTokenSerializer,
        status=201,
    )
    def post(self, request: Request, data: Data) -> Response:
        """Create a token for one new node; only this answer contains it."""
        row, text = join_tokens.create(
            lifetime_seconds=data["expires_seconds"],
            is_preapproved=data["is_preapproved"],
            author=request.user.get_username(),
        )
        answer = {
            **JoinTokenSerializer(row).data,
            "token": text,
            "command": join_tokens.join_command(text),
            "notice": join_notices.for_any_node(),
        }
        return Response(answer, status.HTTP_201_CREATED, headers={"Cache-Control": "no-store"})


class ApproveView(APIView):
    access = Access(change="cluster.change_jointoken")

    @operation("cluster_join_tokens_approve", answer=JoinTokenSerializer)
    def post(self, request: Request, token_id: str) -> JoinToken:
        """Let in the node that waits with this token."""
        return join_tokens.approve(token_id, author=request.user.get_username())


class RefuseView(APIView):
    access = Access(change="cluster.change_jointoken")

    @operation("cluster_join_tokens_refuse", answer=JoinTokenSerializer)
    def post(self, request: Request, token_id: str) -> JoinToken:
        """Refuse the node that waits with this token."""
        return join_tokens.refuse(token_id, author=request.user.get_username())


class RevokeView(APIView):
    access = Access(change="cluster.change_jointoken")

    @operation("cluster_join_tokens_revoke", answer=JoinTokenSerializer)
    def post(self, request: Request, token_id: str) -> JoinToken:
        """Revoke a token on every member."""
        return join_tokens.revoke(token_id, author=request.user.get_username())
