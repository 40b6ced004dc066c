"""REST API for rule previews, the outage simulator, sync status and topology."""

from dataclasses import asdict, replace

from rest_framework import serializers
from rest_framework.request import Request
from rest_framework.views import APIView

from replication.log.core.body_placement import Load
from replication.regions.api.rules import RuleSerializer
from replication.regions.core.canaries import Evidence
from replication.regions.core.outage import Outage
from replication.regions.core.preview import Leaving
from replication.regions.core.topology import Place
from replication.regions.insight import canaries, outage, topology
from replication.regions.insight.outage import Answer
from replication.regions.insight.preview import Preview, Trial
from replication.regions.insight.rule_draft import Calls, S3Call, preview_draft
from replication.regions.region_writes import checked_rule
from rs3gw.common import clock, hlc
from rs3gw.common.web.api_access import ANY_LOGIN, Access
from rs3gw.common.web.api_operations import Data, Serializer, operation, serializer_of

LeavingSerializer = serializer_of(
    Leaving, sample="Some of their keys.", is_complete="Whether all objects were checked."
)
RulePreviewSerializer = serializer_of(
    Preview,
    "RulePreview",
    is_complete="Whether all objects were checked.",
    overlaps="Objects that a rule with a higher priority matches.",
    wire_bytes="After compression, measured on samples.",
    leaving="Existing copies that would no longer match the rule.",
)
TrialSerializer = serializer_of(Trial, is_there="Whether the object is in the bucket now.")
S3CallSerializer = serializer_of(S3Call, unsaid="Options that S3's API cannot express.")
CallsSerializer = serializer_of(
    Calls,
    mirror="The reverse rule for the other region: it copies that region's writes back here.",
    no_mirror="Why no reverse rule is possible.",
)


class DraftSerializer(RulePreviewSerializer):  # type: ignore[valid-type,misc]
    """The preview of an unsaved rule."""

    words = serializers.CharField(
        allow_blank=True, help_text="Which objects the rule selects; empty for all."
    )
    notes = serializers.ListField(
        child=serializers.CharField(), help_text="What else the rule does."
    )
    tried = TrialSerializer(allow_null=True)
    calls = CallsSerializer()


class PreviewedRuleSerializer(RuleSerializer):
    """A rule that is not saved: it needs no name yet."""

    try_key = serializers.CharField(
        write_only=True, required=False, max_length=1024, help_text="A key to try the rule with."
    )
    try_tags = serializers.DictField(
        child=serializers.CharField(),
        write_only=True,
        required=False,
        help_text="Tags for that key; defaults to the object's own tags.",
    )

    class Meta(RuleSerializer.Meta):
        fields = [*RuleSerializer.Meta.fields, "try_key", "try_tags"]
        extra_kwargs = {"name": {"required": False, "validators": []}}


class RulePreviewView(APIView):
    access = Access(change="replication.view_bucketreplicationconfig")

    @operation("rules_preview", body=PreviewedRuleSerializer, answer=DraftSerializer)
    def post(self, request: Request, data: Data) -> object:
        """Count what the rule would send, and show samples with the reason; nothing is saved."""
        key, tags = data.pop("try_key", ""), data.pop("try_tags", {})
        data.pop("left", None)
        copies_existing = data.pop("copies_existing", None)
        rule, _ = checked_rule(**{"name": "", **data})
        if copies_existing is False:
            rule = replace(rule, since_hlc=hlc.pack(clock.now_ms()))
        draft = preview_draft(rule, key=key, tags=tags)
        values = {name: getattr(draft, name) for name in ("words", "notes", "tried", "calls")}
        return {**asdict(draft.preview), **values}


NodeLoadSerializer = serializer_of(Load, "NodeLoad")
NodeOutageSerializer = serializer_of(
    Outage,
    "NodeOutage",
    refusing="Buckets that refuse writes.",
    degrading="Buckets that refuse writes for a while.",
    single="Objects with one copy left.",
    unreadable="Objects without a copy, until a member comes back.",
    only_there="Changes that no other member has, by member.",
)
OutageAnswerSerializer = serializer_of(
    Answer, "OutageAnswer", weakest="The effect of losing each member on its own."
)


class OutageQuestionSerializer(Serializer):
    """The nodes and regions whose outage is simulated."""

    nodes = serializers.ListField(child=serializers.CharField(), default=list, max_length=1000)
    regions = serializers.ListField(child=serializers.CharField(), default=list, max_length=1000)
    lasts_seconds = serializers.FloatField(
        default=3600.0,
        min_value=0,
        max_value=outage.LASTS_SECONDS_MAX,
        help_text="How long the regions are unreachable.",
    )


EvidenceSerializer = serializer_of(Evidence, is_equal="What the last comparison found.")


class LinkTruthSerializer(Serializer):
    """The sync status of one destination."""

    # Not a ChoiceField: the OpenAPI description has other enums with this name.
    kind = serializers.CharField(help_text="member or region.")
    destination = serializers.CharField()
    is_in_sync = serializers.BooleanField(source="truth.is_in_sync")
    reasons = serializers.ListField(
        child=serializers.CharField(),
        source="truth.reasons",
        help_text="Why the destination is not in sync.",
    )
    evidence = EvidenceSerializer()


class SyncSerializer(Serializer):
    """All destinations of this node."""

    links = LinkTruthSerializer(many=True)


class SyncView(APIView):
    access = Access(read=ANY_LOGIN)

    @operation("cluster_sync", answer=SyncSerializer)
    def get(self, request: Request) -> object:
        """Show which destinations are in sync, judged by backlog, comparison and a test object.

        Changes that were made just now get up to 4 seconds to arrive.
        """
        return {"links": canaries.settled_links()}


PlaceSerializer = serializer_of(Place)


class EdgeSerializer(Serializer):
    """A rule, of this region or of a paired one."""

    origin = PlaceSerializer(source="source")
    destination = PlaceSerializer(source="target")
    forwards = serializers.BooleanField()
    changes_bodies = serializers.BooleanField()


class TopologySerializer(Serializer):
    """Which buckets are copied to which regions."""

    edges = EdgeSerializer(many=True)
    warnings = serializers.ListField(child=serializers.CharField())
    silent = serializers.ListField(
        child=serializers.CharField(), help_text="Paired regions that did not report their rules."
    )


class TopologyView(APIView):
    access = Access(read=ANY_LOGIN)

    @operation("topology", answer=TopologySerializer)
    def get(self, request: Request) -> object:
        """Return the rules that are known, and what is missing or would go wrong."""
        return topology.overview()


class OutageView(APIView):
    access = Access(change="cluster.view_node")

    @operation("outage_simulate", body=OutageQuestionSerializer, answer=OutageAnswerSerializer)
    def post(self, request: Request, data: Data) -> object:
        """Simulate an outage: which buckets refuse writes, and which objects lose copies."""
        return outage.simulate(**data)
