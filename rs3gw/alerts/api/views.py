"""`/api/alerts/` and `/api/alert-channels/`."""

from drf_spectacular.utils import extend_schema
from rest_framework import status
from rest_framework.request import Request
from rest_framework.response import Response
from rest_framework.views import APIView

from rs3gw.alerts import mail, mirror_channels, new_channels, selectors, services
from rs3gw.alerts.api.serializers import (
    AlertChannelSerializer,
    AlertChannelStateSerializer,
    AlertChannelSwitchSerializer,
    AlertChannelTestSerializer,
    AlertMuteSerializer,
    AlertPreviewSerializer,
    AlertRuleSerializer,
    AlertRuleStateSerializer,
    AlertsSerializer,
    MailServerSerializer,
    NewAlertChannelSerializer,
    SavedAlertChannelSerializer,
)
from rs3gw.alerts.core.alert_rules import make_rule, validate_rule
from rs3gw.alerts.errors import NoSuchAlert
from rs3gw.common.rest.api_access import ANY_LOGIN, Access
from rs3gw.common.rest.api_operations import Data, operation


def _rule_state(name: str) -> selectors.RuleState:
    rule = selectors.get_rule(name)
    return selectors.rule_states([rule], selectors.firing_alerts([rule]))[0]


class AlertsView(APIView):
    access = Access(read=ANY_LOGIN)

    @operation("alerts_list", answer=AlertsSerializer)
    def get(self, request: Request) -> object:
        """Return firing alerts of the region, and every rule with its value on this node."""
        rules = selectors.rules()
        firing = selectors.firing_alerts(rules)
        return {"firing": firing, "rules": selectors.rule_states(rules, firing)}


class PreviewView(APIView):
    access = Access(change="alerts.view_alertrule")

    @operation("alerts_preview", body=AlertRuleSerializer, answer=AlertPreviewSerializer)
    def post(self, request: Request, data: Data) -> object:
        """Return when a rule would have fired on this node in the last seven days."""
        rule = make_rule("preview", data)
        validate_rule(rule)
        periods = selectors.simulate_firing_periods(rule)
        return {"times": len(periods), "episodes": periods}


class RuleView(APIView):
    access = Access(read=ANY_LOGIN, change="alerts.change_alertrule")

    @operation("alerts_read", answer=AlertRuleStateSerializer)
    def get(self, request: Request, name: str) -> object:
        """Return a rule with its value on this node."""
        return _rule_state(name)

    @operation("alerts_save", body=AlertRuleSerializer, answer=AlertRuleStateSerializer)
    def put(self, request: Request, data: Data, name: str) -> object:
        """Create or change a rule on every node of the region."""
        muted_until = {rule.name: rule.muted_until for rule in selectors.rules()}
        rule = make_rule(name, {**data, "muted_until": muted_until.get(name, 0.0)})
        services.save_rule(rule, author=request.user.get_username())
        return _rule_state(name)

    @operation("alerts_delete", status=204)
    def delete(self, request: Request, name: str) -> None:
        """Delete a rule; a built-in rule is reset to its default."""
        services.delete_rule(name, author=request.user.get_username())


class MuteView(APIView):
    access = Access(change="alerts.change_alertrule")

    @operation("alerts_mute", body=AlertMuteSerializer, answer=AlertRuleStateSerializer)
    def post(self, request: Request, data: Data, name: str) -> object:
        """Notify nobody of a rule for a while; it is still watched."""
        services.mute(name, seconds=data["seconds"], author=request.user.get_username())
        return _rule_state(name)


def _saved_channel(name: str, secret: str, answer: str = "") -> Response:
    state = next(s for s in selectors.channel_states() if s.channel.name == name)
    silent = mirror_channels.regions_without_recipient()
    fields = AlertChannelStateSerializer(state).data | {"answer": answer}
    return Response({**fields, "secret": secret, "regions_without_recipient": silent})


class ChannelsView(APIView):
    access = Access(read=ANY_LOGIN, change="alerts.change_alertchannel")

    @extend_schema(
        operation_id="alert_channels_list", responses=AlertChannelStateSerializer(many=True)
    )
    def get(self, request: Request) -> Response:
        """Return all channels, and whether this node can use them."""
        return Response(AlertChannelStateSerializer(selectors.channel_states(), many=True).data)

    @operation(
        "alert_channels_add", body=NewAlertChannelSerializer, answer=SavedAlertChannelSerializer
    )
    def post(self, request: Request, data: Data) -> Response:
        """Send a test to a webhook or mail addresses, and save them if it is accepted."""
        new = new_channels.NewChannel(**data)
        return _saved_channel(*new_channels.add(new, author=request.user.get_username()))


class ChannelView(APIView):
    access = Access(change="alerts.change_alertchannel")

    @operation(
        "alert_channels_save", body=AlertChannelSerializer, answer=SavedAlertChannelSerializer
    )
    def put(self, request: Request, data: Data, name: str) -> Response:
        """Create or change a channel on every node of the region."""
        secret = services.save_channel(name, data["kind"], data, author=request.user.get_username())
        return _saved_channel(name, secret)

    @operation("alert_channels_switch", body=AlertChannelSwitchSerializer, status=204)
    def patch(self, request: Request, data: Data, name: str) -> None:
        """Turn a channel on or off in this region, also one of a mirror's other region."""
        author = request.user.get_username()
        services.set_channel_enabled(name, is_enabled=data["is_enabled"], author=author)

    @operation("alert_channels_delete", status=204)
    def delete(self, request: Request, name: str) -> None:
        """Delete a channel and the messages that wait for it."""
        services.delete_channel(name, author=request.user.get_username())


class ChannelTestView(APIView):
    access = Access(change="alerts.change_alertchannel")

    @extend_schema(responses={200: AlertChannelTestSerializer, 204: None})
    @operation("alert_channels_test", body=AlertChannelTestSerializer, status=204)
    def post(self, request: Request, data: Data, name: str) -> Response | None:
        """Send a test to a channel and wait until it is accepted."""
        answer = services.test_channel(name)
        return Response({"answer": answer}) if data["with_answer"] else None


class MailServerView(APIView):
    access = Access(read=ANY_LOGIN, change="alerts.change_alertchannel")
    serializer_class = MailServerSerializer

    def get(self, request: Request) -> Response:
        """Return the mail server that was saved for the region, without its password."""
        if not (saved := mail.saved_settings()):
            raise NoSuchAlert("No mail server was saved for this region.")
        return Response(saved)

    def put(self, request: Request) -> Response:
        """Save the mail server for all nodes; with `test_to`, only if it accepts a mail."""
        form = MailServerSerializer(data=request.data)
        form.is_valid(raise_exception=True)
        services.save_mail_server(form.validated_data, author=request.user.get_username())
        return Response(mail.saved_settings())

    def delete(self, request: Request) -> Response:
        """Remove the saved mail server; RS3GW_SMTP_URL applies again."""
        mail.remove(author=request.user.get_username())
        return Response(status=status.HTTP_204_NO_CONTENT)
