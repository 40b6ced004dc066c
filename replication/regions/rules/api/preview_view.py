"""`/api/rules/preview/`: what a rule would copy, before it is saved."""

from dataclasses import asdict, replace

from rest_framework import serializers
from rest_framework.request import Request
from rest_framework.views import APIView

from replication.models import BucketReplicationConfig
from replication.regions.rules import mirror_exit
from replication.regions.rules.api.rule_views import RuleSerializer
from replication.regions.rules.core.preview_counts import Leaving
from replication.regions.rules.rule_draft import Calls, S3Call, preview_draft
from replication.regions.rules.rule_preview import Preview, Trial
from rs3gw.common import clock, hlc
from rs3gw.common.rest.api_access import Access
from rs3gw.common.rest.api_operations import Data, operation, serializer_of

LeavingSerializer = serializer_of(
    Leaving, sample="Some of their keys.", is_complete="Whether all objects were checked."
)
RulePreviewSerializer = serializer_of(
    Preview,
    "RulePreview",
    is_complete="Whether all objects were checked.",
    has_all_matches="Whether all that can match were checked. If not, the figures are minimums.",
    overlaps="Objects that a rule with a higher priority matches.",
    wire_bytes="After compression, measured on samples.",
    leaving="Existing copies that would no longer match the rule.",
    earlier_deletes="Deletes that were skipped. Their copies stay, unless the rule is saved with "
    "this number as `earlier_deletes`.",
    outdated_copies="Objects that are sent again to get the rule's transforms, unless it is saved "
    "with `existing_copies` set to keep.",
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
    effect = serializers.CharField(help_text="full, partial or none; `effect_warnings` says why.")
    effect_warnings = serializers.ListField(
        child=serializers.CharField(), help_text="Also in `warnings` if the effect is none."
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
        for choice in ("left", "existing_copies", "earlier_deletes"):
            data.pop(choice, None)
        copies_existing = data.pop("copies_existing", None)
        leave_mirror = bool(data.pop("leave_mirror", None))
        rule = mirror_exit.validate_rule(leave_mirror=leave_mirror, **{"name": "", **data})
        stored = BucketReplicationConfig.objects.filter(name=rule.name).first()
        since_hlc = stored.since_hlc if stored and not copies_existing else 0
        if copies_existing is False:
            since_hlc = since_hlc or hlc.pack(clock.now_ms())
        rule = replace(rule, since_hlc=since_hlc)
        draft = preview_draft(rule, key=key, tags=tags, leave_mirror=leave_mirror)
        values = {name: getattr(draft, name) for name in ("words", "notes", "tried", "calls")}
        offer = mirror_exit.find_offer(rule.bucket, rule.region) if leave_mirror else None
        costs = offer.costs if offer else []
        values["effect_warnings"] = draft.effect.warnings()
        of_no_effect = values["effect_warnings"] if draft.effect.is_none else []
        values["warnings"] = [*of_no_effect, *costs, *draft.preview.warnings]
        return {**asdict(draft.preview), **values, "effect": draft.effect.extent}
