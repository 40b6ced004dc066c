"""JSON of alerts, rules and channels."""

from dataclasses import asdict
from typing import Any

from rest_framework import serializers

from rs3gw.alerts import mail
from rs3gw.alerts.core.measures import MEASURES
from rs3gw.alerts.core.service_formats import SERVICES
from rs3gw.alerts.models import ChannelKind
from rs3gw.alerts.selectors import Period, RuleState
from rs3gw.alerts.services import MUTE_SECONDS_DEFAULT, MUTE_SECONDS_MAX
from rs3gw.common.rest.api_operations import serializer_of
from rs3gw.conditions.core.condition import Severity

_FORMAT_HELP = (
    f"One of {', '.join(SERVICES)}. "
    "Default: the stored format, or the one that a new address shows."
)


class AlertRuleSerializer(serializers.Serializer[Any]):
    """What a rule watches, and who is notified."""

    title = serializers.CharField(max_length=120)
    measure = serializers.CharField(help_text=f"One of {', '.join(MEASURES)}.")
    threshold = serializers.FloatField(
        default=0.0, help_text="The rule fires while the value is above this."
    )
    clears_at = serializers.FloatField(
        default=None,
        allow_null=True,
        help_text="The alert ends when the value is at or below this. Default: the threshold.",
    )
    for_seconds = serializers.FloatField(
        default=300.0, help_text="How long the value must be too high before the rule fires."
    )
    severity = serializers.CharField(
        default=str(Severity.WARNING), help_text=f"One of {', '.join(Severity)}."
    )
    repeat_seconds = serializers.FloatField(
        default=86_400.0, help_text="Time between reminders while it fires; 0 for none."
    )
    is_enabled = serializers.BooleanField(default=True)
    channels = serializers.ListField(
        child=serializers.CharField(),
        default=list,
        help_text="Channels that are notified; empty for all.",
    )

    def validate_severity(self, severity: str) -> Severity:
        if severity not in set(Severity):
            raise serializers.ValidationError(f"Use one of {', '.join(Severity)}.")
        return Severity(severity)


class AlertRuleStateSerializer(AlertRuleSerializer):
    """A rule and its present state on the node that answers."""

    name = serializers.CharField()
    muted_until = serializers.DateTimeField(allow_null=True)
    unit = serializers.CharField(help_text="Unit of value and threshold.")
    state = serializers.CharField(help_text="fires, high, quiet or off.")
    value = serializers.FloatField(help_text="Highest value now.")
    value_text = serializers.CharField(help_text="That value with its unit.")
    condition = serializers.CharField(help_text="When it fires, such as `above 90 % for 5 min`.")
    about = serializers.CharField(help_text="Node, region or rule with that value.")
    fired = serializers.IntegerField(
        help_text="How often the rule fired, or would have fired, on this node in seven days."
    )
    is_own = serializers.BooleanField(help_text="Whether it is a custom rule.")

    def to_representation(self, instance: RuleState) -> dict[str, Any]:
        names = ("value", "value_text", "about", "fired", "is_own", "muted_until")
        values = asdict(instance.rule) | {name: getattr(instance, name) for name in names}
        values |= {"unit": instance.rule.measure_spec.unit, "state": instance.state[0].lower()}
        return super().to_representation(values | {"condition": instance.rule.condition})


class AlertSerializer(serializers.Serializer[Any]):
    """An alert that fires in the region."""

    rule = serializers.CharField(source="rule.name")
    severity = serializers.CharField(source="rule.severity")
    text = serializers.CharField()
    node = serializers.CharField(
        source="state.node", help_text='The node; "" for the whole region.'
    )
    about = serializers.CharField(source="state.about")
    value = serializers.FloatField(source="state.value")
    since = serializers.DateTimeField()
    is_muted = serializers.BooleanField()


class AlertsSerializer(serializers.Serializer[Any]):
    """Firing alerts and all rules."""

    firing = AlertSerializer(many=True)
    rules = AlertRuleStateSerializer(many=True)


class AlertPreviewSerializer(serializers.Serializer[Any]):
    """When a rule would have fired in the last seven days."""

    times = serializers.IntegerField()
    episodes = serializer_of(Period, "AlertEpisode")(many=True)


class AlertMuteSerializer(serializers.Serializer[Any]):
    """For how long nobody is notified."""

    seconds = serializers.FloatField(
        default=MUTE_SECONDS_DEFAULT,
        min_value=0,
        max_value=MUTE_SECONDS_MAX,
        help_text="0 unmutes the rule.",
    )


class AlertChannelSerializer(serializers.Serializer[Any]):
    """A webhook or a list of mail addresses. Secrets are write-only."""

    kind = serializers.CharField(help_text=f"One of {', '.join(ChannelKind.values)}.")
    url = serializers.CharField(
        required=False,
        write_only=True,
        help_text="Address of a webhook. If omitted, the stored address is kept.",
    )
    secret = serializers.CharField(
        required=False,
        write_only=True,
        trim_whitespace=False,
        help_text="Signs messages. If omitted, the stored secret is kept, or one is generated.",
    )
    format = serializers.CharField(required=False, allow_blank=True, help_text=_FORMAT_HELP)
    recipients = serializers.ListField(
        child=serializers.CharField(), required=False, write_only=True, help_text="Mail addresses."
    )
    is_enabled = serializers.BooleanField(default=True)


class NewAlertChannelSerializer(serializers.Serializer[Any]):
    """A channel that is tested before it is saved."""

    target = serializers.CharField(
        write_only=True, help_text="The URL of a webhook, or mail addresses with commas."
    )
    name = serializers.CharField(required=False, help_text="Default: webhook or mail.")
    secret = serializers.CharField(
        required=False,
        write_only=True,
        trim_whitespace=False,
        help_text="Signs the messages of a webhook. Default: a generated one.",
    )
    format = serializers.CharField(required=False, allow_blank=True, help_text=_FORMAT_HELP)
    smtp = serializers.CharField(
        required=False,
        max_length=500,
        help_text="Becomes the region's mail server, such as smtp+tls://user@host:587.",
    )
    password = serializers.CharField(
        required=False, max_length=500, write_only=True, trim_whitespace=False
    )
    sender = serializers.EmailField(
        required=False, help_text="Default: the user if it is an address, else RS3GW_MAIL_FROM."
    )


class AlertChannelTestSerializer(serializers.Serializer[Any]):
    """A test of a channel."""

    with_answer = serializers.BooleanField(
        default=False, write_only=True, help_text="Respond with 200 and `answer`, not with 204."
    )
    answer = serializers.CharField(read_only=True, help_text='What a webhook said; "" for mail.')


class AlertChannelSwitchSerializer(serializers.Serializer[Any]):
    """Whether this region calls a channel."""

    is_enabled = serializers.BooleanField()


class AlertChannelStateSerializer(serializers.Serializer[Any]):
    """A channel, and whether the node that answers can use it."""

    name = serializers.CharField(source="channel.name")
    kind = serializers.CharField(source="channel.kind")
    format = serializers.CharField(source="channel.format", help_text='Of a webhook; "" for mail.')
    place = serializers.CharField(
        source="channel.place", help_text="The host of a webhook, or mail addresses."
    )
    is_enabled = serializers.BooleanField(source="channel.is_enabled")
    region = serializers.CharField(
        source="channel.region", help_text='The mirror\'s region that it belongs to; "" for this.'
    )
    same_as = serializers.CharField(
        source="channel.same_as", help_text="The channel of this region that is called instead."
    )
    sent_at = serializers.DateTimeField(allow_null=True)
    waiting = serializers.IntegerField(help_text="Messages that were not delivered yet.")
    given_up = serializers.IntegerField(
        help_text="Messages that could not be delivered within a day."
    )
    error = serializers.CharField(help_text="Why the last message failed.")


class SavedAlertChannelSerializer(AlertChannelStateSerializer):
    """A channel, with the secret that was generated for it."""

    secret = serializers.CharField(help_text='Cannot be read again; "" if none was generated.')
    answer = serializers.CharField(help_text='What a webhook said to the test; else "".')
    regions_without_recipient = serializers.ListField(
        child=serializers.CharField(),
        help_text="This region and those of its mirrors, if no channel is known to work there.",
    )


class MailServerSerializer(serializers.Serializer[Any]):
    """The mail server of the region."""

    host = serializers.RegexField(r"^[\w.:-]+$", max_length=253)
    security = serializers.ChoiceField(list(mail.SECURITY), default="starttls")
    port = serializers.IntegerField(min_value=1, max_value=65_535, default=None, allow_null=True)
    user = serializers.CharField(max_length=200, default="", allow_blank=True)
    password = serializers.CharField(
        max_length=500, default="", write_only=True, trim_whitespace=False
    )
    sender = serializers.EmailField()
    admin_url = serializers.RegexField(
        r"^https?://[^\s?#]+$", max_length=500, default="", allow_blank=True
    )
    test_to = serializers.EmailField(default="", write_only=True)
