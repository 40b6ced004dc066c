"""Sessions of temporary credentials by REST."""

from rest_framework import serializers
from rest_framework.request import Request
from rest_framework.views import APIView

from rs3gw.common.rest.api_access import ANY_LOGIN, Access
from rs3gw.common.rest.api_operations import Data, Serializer, operation, serializer_of
from rs3gw.s3.accounts import sessions
from rs3gw.s3.api.serializers import author_of
from rs3gw.s3.sts.issued_sessions import SessionList, list_sessions


class FindSessionsSerializer(Serializer):
    """Which sessions to list."""

    find = serializers.CharField(default="", help_text="Part of a user ID, or an access key ID.")


class EndSessionsSerializer(Serializer):
    """Either one session, or all current sessions of a user."""

    access_key_id = serializers.CharField(required=False)
    user = serializers.CharField(required=False, help_text="A user ID, or oidc:SUBJECT.")


class SessionsView(APIView):
    access = Access(read=ANY_LOGIN)

    @operation("s3_sessions_list", query=FindSessionsSerializer, answer=serializer_of(SessionList))
    def get(self, request: Request, data: Data) -> SessionList:
        """List the 200 newest sessions that have not expired."""
        return list_sessions(**data)


class EndSessionsView(APIView):
    access = Access(change="s3.change_accesskey")

    @operation("s3_sessions_end", body=EndSessionsSerializer, status=204)
    def post(self, request: Request, data: Data) -> None:
        """End sessions on every node of the region."""
        sessions.revoke_sessions(**data, author=author_of(request))
