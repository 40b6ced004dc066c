"""The alerts page, and the form of a rule with a preview over the last seven days."""

from typing import Any

from django import forms
from django.contrib import messages
from django.contrib.auth.decorators import permission_required
from django.core.exceptions import PermissionDenied
from django.http import Http404, HttpRequest, HttpResponse
from django.shortcuts import redirect, render
from django.urls import reverse
from django.utils.http import urlencode
from django.views.decorators.http import require_POST, require_safe

from rs3gw.alerts import selectors, services
from rs3gw.alerts.admin.forms import MUTE_DURATIONS, RuleForm, add_error
from rs3gw.alerts.core.alert_rules import Rule
from rs3gw.alerts.core.measures import highest_value
from rs3gw.alerts.errors import AlertError, NoSuchAlert
from rs3gw.common import clock
from rs3gw.common.errors import Rs3gwError
from rs3gw.common.units import format_duration
from rs3gw.common.web.form_fields import MomentField
from rs3gw.common.web.pages import page, redirect_back, respond
from rs3gw.common.web.results import show_result
from rs3gw.common.web.undo import Undo, show_success
from rs3gw.conditions.core.condition import format_value

CHANGE_PERMISSION = "alerts.change_alertrule"
EPISODES_SHOWN = 8


@page("alerts/", "alerts")
@require_safe
def alerts_page(request: HttpRequest) -> HttpResponse:
    rules = selectors.rules()
    firing = selectors.firing_alerts(rules)
    states = selectors.rule_states(rules, firing)
    context = {
        "title": "Alerts",
        "firing": firing,
        "ended": selectors.ended_alerts(rules),
        "rules": states,
        "silenced": [one for one in states if one.muted_until or not one.rule.is_enabled],
        "channels": selectors.channel_states(),
        "is_watching": selectors.has_recent_measurements(),
    }
    live = ("firing", "channels", "silenced", "rules")
    return respond(request, "alerts/alerts.html", context, live=live)


@page("alerts/rule/", "alert-rule")
def edit_rule(request: HttpRequest) -> HttpResponse:
    rule = _rule_in_query(request)
    form = RuleForm(request.POST or None, rule=rule)
    if request.method == "POST":
        if not request.user.has_perm(CHANGE_PERMISSION):
            raise PermissionDenied
        if form.is_valid() and _save_rule(request, form):
            return redirect("admin:alerts")
    state = rule and selectors.rule_states([rule], [])[0]
    context = {
        "title": rule.title if rule else "New alert rule",
        "form": form,
        "rule": rule,
        "state": state,
        "mutes": MUTE_DURATIONS,
        "mute_until": MuteForm()["until"],
        "may_change": request.user.has_perm(CHANGE_PERMISSION),
        **_preview_context(form),
    }
    return respond(request, "alerts/rule.html", context)


def _rule_in_query(request: HttpRequest) -> Rule | None:
    if "rule" not in request.GET:
        return None
    try:
        return selectors.get_rule(request.GET["rule"])
    except NoSuchAlert as error:
        raise Http404(error.message) from None


def _save_rule(request: HttpRequest, form: RuleForm) -> bool:
    rule = form.to_rule()
    try:
        if form.rule is None and rule.name in {known.name for known in selectors.rules()}:
            raise AlertError("This name is taken. Open that rule to change it.", "name")
        services.save_rule(rule, author=request.user.get_username())
    except AlertError as error:
        add_error(form, error)
        return False
    show_result(request, f"Saved “{rule.title}” on every node of the region.", _warnings(rule))
    return True


def _warnings(rule: Rule) -> list[str]:
    """Return why an enabled rule notifies nobody."""
    if not rule.is_enabled:
        return []
    found, highest = [], highest_value(rule.measure_spec)
    if rule.threshold >= highest:
        found.append(f"It never fires: its value is at most {highest:g}. Lower “Fires above”.")
    if rule.muted_until > clock.now():
        found.append("It is muted.")
    if rule.name not in {one.name for one in selectors.rules_by_reach()[0]}:
        found.append("No working channel gets its alerts. Add, enable or test one.")
    return found


@page("alerts/preview/", "alert-preview")
@require_POST
def preview_rule(request: HttpRequest) -> HttpResponse:
    """Show what the rule in a half-filled form would have done."""
    form = RuleForm(request.POST, rule=_rule_in_query(request))
    return render(request, "alerts/_preview.html", _preview_context(form))


def _preview_context(form: RuleForm) -> dict[str, Any]:
    rule = form.rule
    if form.is_bound:
        # A new rule may not have its name yet.
        form.errors.pop("name", None)
        form.cleaned_data.setdefault("name", "new")
        form.cleaned_data.setdefault("title", "new")
        if set(form.errors) - {"title"}:
            return {"planned": None}
        rule = form.to_rule()
    if rule is None or rule.clears_at > rule.threshold:
        return {"planned": None}
    periods = selectors.simulate_firing_periods(rule)
    return {
        "planned": rule,
        "clears_at": format_value(rule.measure_spec.unit, rule.clears_at),
        "times": len(periods),
        "episodes": periods[:EPISODES_SHOWN],
    }


class MuteForm(forms.Form):
    rule = forms.CharField(max_length=63)
    seconds = forms.IntegerField(min_value=0, required=False)
    until = MomentField(label="Or until", required=False)

    def clean(self) -> None:
        until = self.cleaned_data.get("until")
        is_ahead = until is not None and until > clock.utcnow()
        if not self.errors and self.cleaned_data["seconds"] is None and not is_ahead:
            raise forms.ValidationError("Enter a time in the future, such as tomorrow 06:00.")


@page("alerts/mute/", "alert-mute")
@require_POST
@permission_required(CHANGE_PERMISSION, raise_exception=True)
def mute_rule(request: HttpRequest) -> HttpResponse:
    """Mute a rule, or unmute it; the buttons send `mute=RULE:SECONDS`, the form its fields."""
    name, _, seconds = request.POST.get("mute", "").partition(":")
    form = MuteForm({"rule": name, "seconds": seconds} if name else request.POST)
    if not form.is_valid():
        messages.error(request, " ".join(str(errors[0]) for errors in form.errors.values()))
        return redirect_back(request, "admin:alerts")
    fields = form.cleaned_data
    until = fields["until"]
    mute_seconds = (until - clock.utcnow()).total_seconds() if until else fields["seconds"] or 0
    try:
        rule = services.mute(
            fields["rule"], seconds=mute_seconds, author=request.user.get_username()
        )
    except Rs3gwError as error:
        messages.error(request, error.message)
        return redirect_back(request, "admin:alerts")
    if mute_seconds:
        text, undo_seconds = f"Muted “{rule.title}” for {format_duration(mute_seconds)}.", 0
    else:
        text, undo_seconds = f"Unmuted “{rule.title}”.", services.MUTE_SECONDS_DEFAULT
    show_success(
        request, text, Undo(reverse("admin:alert-mute"), "mute", f"{rule.name}:{undo_seconds}")
    )
    return redirect_back(request, "admin:alerts")


@page("alerts/remove/", "alert-remove")
@require_POST
@permission_required(CHANGE_PERMISSION, raise_exception=True)
def remove_rule(request: HttpRequest) -> HttpResponse:
    """Delete a custom rule, or reset a built-in one to its default."""
    name = request.POST.get("rule", "")
    try:
        services.delete_rule(name, author=request.user.get_username())
    except Rs3gwError as error:
        messages.error(request, error.message)
        return redirect("admin:alerts")
    if name in selectors.DEFAULT_NAMES:
        messages.success(request, f"{name} was reset to its default.")
        return redirect(f"{reverse('admin:alert-rule')}?{urlencode({'rule': name})}")
    messages.success(request, f"Removed {name}.")
    return redirect("admin:alerts")
