"""`/api/config`: the configuration as a document, what it would change, and the change."""

import json
from typing import Any

from drf_spectacular.types import OpenApiTypes
from drf_spectacular.utils import extend_schema
from rest_framework import serializers
from rest_framework.exceptions import PermissionDenied
from rest_framework.renderers import BaseRenderer, JSONRenderer
from rest_framework.request import Request
from rest_framework.response import Response
from rest_framework.views import APIView

from rs3gw.common.rest.api_access import ANY_LOGIN, Access
from rs3gw.common.rest.api_operations import Data, Serializer, operation
from rs3gw.common.rest.api_paths import api_path
from rs3gw.config import services
from rs3gw.config.core.plan import Action, Plan
from rs3gw.config.yaml_text import write_yaml
from rs3gw.people.api_authentication import has_permission


class YamlRenderer(BaseRenderer):
    """Answers as YAML, for `Accept: application/yaml` and `?format=yaml`."""

    media_type = "application/yaml"
    format = "yaml"
    charset = "utf-8"

    def render(
        self, data: Any, accepted_media_type: Any = None, renderer_context: Any = None
    ) -> str:
        # Convert to JSON first, which handles every type that a view may return.
        return write_yaml(json.loads(JSONRenderer().render(data)))


class WantedSerializer(Serializer):
    """A configuration to compare with the current one."""

    configuration = serializers.JSONField(
        help_text="An object as GET returns it, or YAML text. Sections may be left out."
    )
    prune = serializers.BooleanField(
        default=False, help_text="Delete objects that the given sections do not list."
    )
    secrets = serializers.DictField(
        child=serializers.CharField(trim_whitespace=False),
        default=dict,
        write_only=True,
        help_text="Secrets of new objects, by the names in their secret_from_env. "
        "A plan needs no secrets.",
    )


class ApplySerializer(WantedSerializer):
    """A configuration to apply."""


class ChangeSerializer(Serializer):
    """An object that differs from the configuration."""

    action = serializers.ChoiceField(choices=[(str(a), str(a)) for a in Action])
    section = serializers.CharField(source="kind.section")
    noun = serializers.CharField(source="kind.noun", help_text="One object of that section.")
    name = serializers.CharField()
    values = serializers.DictField(
        source="differences",
        child=serializers.DictField(),
        help_text="Each field's value `before` and `after`.",
    )


class PlanSerializer(Serializer):
    """What a configuration changes."""

    changes = ChangeSerializer(many=True)
    unnamed = serializers.ListField(
        child=serializers.CharField(),
        help_text="Objects and fields that only `prune` would remove.",
    )
    warnings = serializers.ListField(
        child=serializers.CharField(),
        required=False,
        help_text="Listed objects that will have no effect. Left out if there are none.",
    )

    def to_representation(self, instance: Plan) -> dict[str, Any]:
        shown = super().to_representation(instance)
        return {name: value for name, value in shown.items() if value or name != "warnings"}


class ConfigView(APIView):
    access = Access(read=ANY_LOGIN)
    renderer_classes = (JSONRenderer, YamlRenderer)

    @extend_schema(responses=OpenApiTypes.OBJECT, operation_id="config_export")
    def get(self, request: Request) -> Response:
        """Return users, keys, buckets, regions, rules and limits, without secrets."""
        return Response(services.export())


class PlanView(APIView):
    access = Access(change="storage.view_bucket")

    @operation("config_plan", body=WantedSerializer, answer=PlanSerializer)
    def post(self, request: Request, data: Data) -> Plan:
        """Show what a configuration would change, without changing anything."""
        return _plan_from_request(data)


class ApplyView(APIView):
    # Each change in the file also needs the permission of its section.
    access = Access(change="storage.change_bucket")

    @operation("config_apply", body=ApplySerializer, answer=PlanSerializer)
    def post(self, request: Request, data: Data) -> Plan:
        """Apply a configuration, and return the changes."""
        plan = _plan_from_request(data)
        for section, permission in services.required_permissions(plan).items():
            if not has_permission(request, permission):
                raise PermissionDenied(f"Your role may not change {section}; nothing was changed.")
        services.apply(plan, secret_of=data["secrets"].get, author=request.user.get_username())
        return plan


def _plan_from_request(data: Data) -> Plan:
    given = data["configuration"]
    plan = services.plan_file if isinstance(given, str) else services.plan
    return plan(given, is_pruning=data["prune"])


urlpatterns = [
    api_path("config/", ConfigView.as_view(), name="config"),
    api_path("config/plan/", PlanView.as_view(), name="config-plan"),
    api_path("config/apply/", ApplyView.as_view(), name="config-apply"),
]
