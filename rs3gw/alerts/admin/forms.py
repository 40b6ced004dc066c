"""Forms of alert rules and channels."""

from dataclasses import asdict
from typing import Any

from django import forms

from rs3gw.alerts import channel_checks, mail, selectors
from rs3gw.alerts.core.alert_rules import Rule, make_rule
from rs3gw.alerts.core.measures import MEASURES
from rs3gw.alerts.core.service_formats import SERVICES
from rs3gw.alerts.errors import AlertError
from rs3gw.common import typed_values
from rs3gw.common.units import format_exact_duration
from rs3gw.common.web.form_fields import CountField, DurationField, NumberField
from rs3gw.conditions.core.condition import Severity, Unit

TEST_HELP = "An enabled channel is saved only if it accepts a test."
FORMAT_CHOICES = [(name, service.title) for name, service in SERVICES.items()]
MUTE_DURATIONS = (
    (3600, "1 hour"),
    (8 * 3600, "8 hours"),
    (86_400, "1 day"),
    (7 * 86_400, "7 days"),
)


class AmountField(NumberField):
    """A number, a percentage or a duration."""

    widget = forms.TextInput()
    read = staticmethod(typed_values.amount)


class RuleForm(forms.Form):
    name = forms.CharField(
        max_length=63,
        help_text="Used in messages and the API: letters, digits, dots, hyphens, underscores.",
    )
    title = forms.CharField(max_length=120, help_text="Shown on pages and in messages.")
    measure = forms.ChoiceField(
        label="What is watched", choices=[(m.id, m.label) for m in MEASURES.values()]
    )
    threshold = AmountField(label="Fires above", help_text="A number, a percentage or a duration.")
    clears_at = AmountField(
        label="Ends at",
        required=False,
        help_text="The alert ends after a minute at or below this value. Empty: the value at "
        "which it fires.",
    )
    for_seconds = DurationField(
        label="Fires after",
        help_text="How long the value must be too high, such as 5 min; 0 fires at once.",
    )
    severity = forms.ChoiceField(
        choices=[
            (str(Severity.CRITICAL), "critical: act now"),
            (str(Severity.WARNING), "warning: act today"),
            (str(Severity.INFO), "info: no hurry"),
        ]
    )
    repeat_seconds = DurationField(
        label="Send a reminder every", help_text="While the alert fires, such as 4 h; 0 for none."
    )
    channels = forms.MultipleChoiceField(
        label="Notify",
        required=False,
        widget=forms.CheckboxSelectMultiple,
        help_text="Choose none to notify all channels.",
    )
    is_enabled = forms.BooleanField(label="Enabled", required=False)

    def __init__(self, data: Any, rule: Rule | None) -> None:
        initial: dict[str, Any] = {"severity": "warning", "is_enabled": True}
        initial |= {"for_seconds": 300.0, "repeat_seconds": 86_400.0}
        if rule is not None:
            initial = asdict(rule)
            if rule.measure_spec.unit is Unit.SECONDS:
                initial["threshold"] = format_exact_duration(rule.threshold)
                initial["clears_at"] = format_exact_duration(rule.clears_at)
        super().__init__(data, initial=initial)
        self.rule = rule
        names = [channel.name for channel in selectors.channels()]
        self.fields["channels"].choices = [(name, name) for name in names]  # type: ignore[attr-defined]
        if rule is not None:
            del self.fields["name"]
        if not names:
            del self.fields["channels"]

    def to_rule(self) -> Rule:
        if self.rule is None:
            return make_rule(self.cleaned_data["name"], self.cleaned_data)
        return make_rule(self.rule.name, self.cleaned_data | {"muted_until": self.rule.muted_until})


class WebhookForm(forms.Form):
    """A webhook. The stored address and secret are never shown."""

    name = forms.CharField(max_length=63, help_text="Letters, digits, dots, hyphens, underscores.")
    url = forms.CharField(
        label="Address",
        max_length=2000,
        widget=forms.TextInput(attrs={"autocomplete": "off", "spellcheck": "false"}),
        help_text="The webhook of a chat, a paging service or your own program.",
    )
    format = forms.ChoiceField(
        required=False,
        choices=[("", "Recognise it by the address"), *FORMAT_CHOICES],
    )
    secret = forms.CharField(
        required=False,
        strip=False,
        max_length=200,
        widget=forms.PasswordInput({"autocomplete": "new-password"}, render_value=True),
        help_text="Only a program needs it, to check signatures. Leave it empty to generate one.",
    )
    is_enabled = forms.BooleanField(
        label="Enabled", required=False, initial=True, help_text=TEST_HELP
    )


class MailForm(forms.Form):
    name = forms.CharField(max_length=63, help_text="Letters, digits, dots, hyphens, underscores.")
    recipients = forms.CharField(
        label="Addresses", max_length=4000, help_text="Separated by commas."
    )
    is_enabled = forms.BooleanField(
        label="Enabled", required=False, initial=True, help_text=TEST_HELP
    )

    def clean_recipients(self) -> list[str]:
        return channel_checks.split_recipients(self.cleaned_data["recipients"])


class MailServerForm(forms.Form):
    host = forms.RegexField(
        r"^([\w.-]+|[\da-fA-F]*:[\da-fA-F]*:[\da-fA-F:]*)$",
        label="Server",
        max_length=253,
        strip=True,
        error_messages={"invalid": "Enter only the host name, such as smtp.example.com."},
    )
    security = forms.ChoiceField(label="Encryption", choices=list(mail.SECURITY.items()))
    port = CountField(
        required=False,
        min_value=1,
        max_value=65_535,
        help_text="Empty: the default for the chosen encryption.",
    )
    user = forms.CharField(required=False, max_length=200)
    password = forms.CharField(
        required=False,
        strip=False,
        max_length=500,
        # Only what was just typed is in the form, never the stored password.
        widget=forms.PasswordInput({"autocomplete": "new-password"}, render_value=True),
        help_text="Leave it empty to keep the stored password.",
    )
    sender = forms.EmailField(label="Sender address")
    admin_url = forms.RegexField(
        r"^https?://[^\s?#]+$",
        label="Links in alerts lead to",
        required=False,
        max_length=500,
        strip=True,
        help_text="An address of this admin that readers can open. Empty: the address of the "
        "sending node.",
        error_messages={"invalid": "Write an address such as https://s3.example.com/admin/."},
    )
    test_to = forms.EmailField(
        label="Send a test to", required=False, help_text="Nothing is saved if the test fails."
    )


def add_error(form: forms.Form, error: AlertError) -> None:
    form.add_error(error.field if error.field in form.fields else None, error.message)
