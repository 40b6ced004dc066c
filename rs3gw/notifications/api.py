"""`/api/notification-targets/`."""

from dataclasses import asdict, dataclass
from typing import Any

from rest_framework import serializers
from rest_framework.request import Request

from cluster.relay.node_views import NodeOwnedView
from rs3gw.common.rest.api_access import ANY_LOGIN, Access
from rs3gw.common.rest.api_operations import Data, operation, serializer_of
from rs3gw.common.rest.api_paths import api_path
from rs3gw.notifications import status, targets
from rs3gw.notifications.core.target_settings import FORMATS, HELP
from rs3gw.notifications.status import TargetStatus

StatusSerializer = serializer_of(
    TargetStatus, "NotificationTargetStatus", state="ok, late, failing or paused."
)


@dataclass(frozen=True, slots=True)
class NotificationTargets:
    results: list[TargetStatus]


@dataclass(frozen=True, slots=True)
class SavedNotificationTarget(TargetStatus):
    """A target, and its secret if one was generated just now."""

    secret: str


class _NameListField(serializers.ListField):
    """A list of names. The command line sends them as one text with commas."""

    child = serializers.CharField(max_length=64)

    def to_internal_value(self, data: Any) -> Any:
        names = data.replace(",", " ").split() if isinstance(data, str) else data
        return super().to_internal_value(names)


class NotificationTargetSerializer(serializers.Serializer[Any]):
    """A webhook or broker. Fields that are left out stay as they are."""

    endpoint = serializers.CharField()
    topic = serializers.CharField(allow_blank=True)
    exchange = serializers.CharField(allow_blank=True)
    secret = serializers.CharField(max_length=2000, trim_whitespace=False, write_only=True)
    message_format = serializers.ChoiceField(list(FORMATS))
    token = serializers.CharField(write_only=True)
    has_token = serializers.BooleanField()
    accounts = _NameListField(max_length=1000)
    is_enabled = serializers.BooleanField()
    retention_days = serializers.IntegerField()
    queue_limit = serializers.IntegerField()

    def get_fields(self) -> Any:
        fields = super().get_fields()
        for name, field in fields.items():
            field.required, field.help_text = False, HELP[name]
        return fields


class TargetsView(NodeOwnedView):
    access = Access(read=ANY_LOGIN)

    @operation("notification_targets_list", answer=serializer_of(NotificationTargets))
    def get(self, request: Request) -> NotificationTargets:
        """Return all targets of bucket notifications."""
        return NotificationTargets(status.all_target_statuses())


class TargetView(NodeOwnedView):
    access = Access(read=ANY_LOGIN, change="notifications.change_notificationtarget")

    @operation("notification_targets_read", answer=StatusSerializer)
    def get(self, request: Request, name: str) -> TargetStatus:
        """Return a target with its lag."""
        return status.target_status(targets.get(name))

    @operation(
        "notification_targets_save",
        body=NotificationTargetSerializer,
        answer=serializer_of(SavedNotificationTarget),
    )
    def put(self, request: Request, data: Data, name: str) -> SavedNotificationTarget:
        """Create or change a target on every node of the region."""
        secret = targets.save(name, data, author=request.user.get_username())
        return SavedNotificationTarget(secret, **asdict(status.target_status(targets.get(name))))

    @operation("notification_targets_delete", status=204)
    def delete(self, request: Request, name: str) -> None:
        """Delete a target that no bucket sends to, and the events that wait for it."""
        targets.delete(name, author=request.user.get_username())


class TestView(NodeOwnedView):
    access = Access(change="notifications.change_notificationtarget")

    @operation("notification_targets_test", status=204)
    def post(self, request: Request, name: str) -> None:
        """Send a test message and wait until the target accepts it."""
        targets.send_test(targets.get(name))


class SkipView(NodeOwnedView):
    access = Access(change="notifications.change_notificationtarget")

    @operation("notification_targets_skip", status=204)
    def post(self, request: Request, name: str) -> None:
        """Give up the oldest event of a failing target."""
        targets.skip_oldest_event(targets.get(name))


urlpatterns = [
    api_path("notification-targets/", TargetsView.as_view(), "notification-targets"),
    api_path("notification-targets/<str:name>/", TargetView.as_view(), "notification-target"),
    api_path("notification-targets/<str:name>/test/", TestView.as_view(), "notification-test"),
    api_path("notification-targets/<str:name>/skip/", SkipView.as_view(), "notification-skip"),
]
