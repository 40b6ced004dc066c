"""Pairing regions by REST."""

from django.shortcuts import get_object_or_404
from drf_spectacular.utils import extend_schema_field
from rest_framework import serializers
from rest_framework.request import Request
from rest_framework.response import Response
from rest_framework.views import APIView

from replication.models import ReplicationRegion
from replication.regions.connections import pairing
from replication.regions.connections.api.regions import RegionSerializer
from replication.regions.connections.pairing import EXPIRES_SECONDS, EXPIRES_SECONDS_MAX
from replication.regions.core.pairing_tokens import TOKEN_CHARS_MAX
from replication.regions.core.shares import HOMED, MEANINGS, OfferDecision, OfferStatus, Share
from replication.regions.sharing import share_agreements
from rs3gw.common.rest.api_access import ANY_LOGIN, Access
from rs3gw.common.rest.api_operations import Data, Serializer, operation


class InviteSerializer(Serializer):
    """The lifetime of a pairing token."""

    expires_seconds = serializers.FloatField(
        default=EXPIRES_SECONDS, min_value=1, max_value=EXPIRES_SECONDS_MAX
    )


class PairingTokenSerializer(Serializer):
    """A pairing token: shown once, for a single use."""

    token = serializers.CharField(max_length=TOKEN_CHARS_MAX)


class InviteView(APIView):
    access = Access(change="replication.change_replicationregion")

    @operation("regions_invite", body=InviteSerializer, answer=PairingTokenSerializer, status=201)
    def post(self, request: Request, data: Data) -> object:
        """Make a single-use token; enter it in the other region."""
        return {"token": pairing.invite_region(author=request.user.get_username(), **data)}


class PairView(APIView):
    access = Access(change="replication.change_replicationregion")

    @operation("regions_pair", body=PairingTokenSerializer, answer=RegionSerializer, status=201)
    def post(self, request: Request, data: Data) -> object:
        """Pair this region with the one that made a token; both know each other afterwards."""
        return pairing.join_region(data["token"], author=request.user.get_username())


class KeyView(APIView):
    access = Access(change="replication.change_replicationregion")

    @operation("regions_rotate_key", status=204)
    def post(self, request: Request, name: str) -> None:
        """Agree on a new key with a paired region; nothing pauses meanwhile."""
        region = get_object_or_404(ReplicationRegion, name=name)
        pairing.rotate_pairing_key(region, author=request.user.get_username())


class SharesSerializer(Serializer):
    """The settings that a region shares with a paired one."""

    shares = serializers.ListField(
        child=serializers.ChoiceField(choices=[(s.value, s.value) for s in Share]),
        help_text=" ".join(f"{share}: {meaning}." for share, meaning in MEANINGS.items())
        + (
            " Connections to other rs3gw regions cannot be shared, because a pairing key belongs "
            "to two regions."
        ),
    )


class ReceivedSerializer(Serializer):
    """A region or rule that the paired region shares."""

    kind = serializers.SerializerMethodField()
    name = serializers.CharField(source="offer.name")
    standing = serializers.ChoiceField(choices=[(s.value, s.value) for s in OfferStatus])
    reason = serializers.CharField(help_text="Why it is not in effect here, and what to do.")

    @extend_schema_field(serializers.ChoiceField(choices=[(k, k) for k in HOMED.values()]))
    def get_kind(self, decided: OfferDecision) -> str:
        """Return whether it is a region or a rule."""
        return HOMED[decided.offer.share]


class SharingSerializer(SharesSerializer):
    """Two regions share the settings that both have chosen."""

    their_shares = serializers.ListField(
        child=serializers.CharField(), help_text="What the other region offers to share."
    )
    received = ReceivedSerializer(many=True, help_text="Its regions and rules, and their state.")
    problem = serializers.CharField(
        default="", help_text="Why the other region did not receive the change."
    )


class SharesView(APIView):
    access = Access(read=ANY_LOGIN, change="replication.change_replicationregion")

    @operation("regions_shares", answer=SharingSerializer)
    def get(self, request: Request, name: str) -> object:
        """Return the shared settings, and whether those of the other region apply here."""
        region = get_object_or_404(ReplicationRegion, name=name)
        return share_agreements.sharing_status(region.name)

    @operation("regions_share", body=SharesSerializer, answer=SharingSerializer)
    def put(self, request: Request, data: Data, name: str) -> Response:
        """Choose settings to share. Sharing starts when the other region chooses them too."""
        region = get_object_or_404(ReplicationRegion, name=name)
        author = request.user.get_username()
        problem = share_agreements.share_with_region(region, data["shares"], author=author)
        sharing = SharingSerializer(share_agreements.sharing_status(name)).data
        return Response({**sharing, "problem": problem})
