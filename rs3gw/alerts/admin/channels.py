"""Pages to add, edit, test and remove the channels that are notified of alerts."""

from typing import Any, cast

from django import forms
from django.contrib import messages
from django.contrib.auth.decorators import permission_required
from django.http import Http404, HttpRequest, HttpResponse
from django.shortcuts import redirect
from django.urls import reverse
from django.views.decorators.http import require_POST

from rs3gw.alerts import channel_list, mail, selectors, services
from rs3gw.alerts.admin.forms import (
    FORMAT_CHOICES,
    MailForm,
    MailServerForm,
    WebhookForm,
    add_error,
)
from rs3gw.alerts.core.channel_choice import Channel
from rs3gw.alerts.core.service_formats import JSON, SERVICES
from rs3gw.alerts.errors import AlertError, ChannelError, NoSuchAlert
from rs3gw.alerts.models import AlertChannel, ChannelKind
from rs3gw.alerts.webhook import WEB_PAGE
from rs3gw.common.errors import Rs3gwError
from rs3gw.common.web.admin import webhook_secret_page
from rs3gw.common.web.pages import page, redirect_back, respond
from rs3gw.common.web.results import show_result

CHANGE_PERMISSION = "alerts.change_alertchannel"
TITLES = {ChannelKind.WEBHOOK: "New webhook", ChannelKind.MAIL: "New mail channel"}


@page("alerts/channel/", "alert-channel")
@permission_required(CHANGE_PERMISSION, raise_exception=True)
def edit_channel(request: HttpRequest) -> HttpResponse:
    channel = _channel_in_query(request)
    kind = channel.kind if channel else request.GET.get("kind", ChannelKind.WEBHOOK)
    if kind not in TITLES:
        raise Http404("There is no such channel type.")
    form = _channel_form(request.POST or None, kind, channel)
    if request.method == "POST" and form.is_valid():
        name = channel.name if channel else form.cleaned_data.pop("name")
        try:
            if channel is None and AlertChannel.objects.filter(name=name).exists():
                raise AlertError("This name is taken. Open that channel to change it.", "name")
            return _save(request, *services.draft_channel(name, kind, form.cleaned_data))
        except AlertError as error:
            add_error(form, error)
        except ChannelError as error:
            form.add_error("recipients" if kind == ChannelKind.MAIL else "url", error.message)
    title = channel.name if channel else TITLES[ChannelKind(kind)]
    context = {"title": title, "form": form, "channel": channel}
    return respond(request, "alerts/channel.html", context)


def _save(request: HttpRequest, draft: Channel, generated_secret: str) -> HttpResponse:
    name, author = draft.name, request.user.get_username()
    if generated_secret and draft.format == JSON:
        return webhook_secret_page(request, name, generated_secret)
    if not draft.secrets and not mail.is_configured():
        services.store_channel(draft, author=author)
        messages.info(request, f"Saved {name}. Now enter the server that sends the mail.")
        return redirect("admin:mail-server")
    if draft.is_enabled:
        answer = services.store_after_test(draft, author=author)
        _show_test(request, f"Saved {name}. It accepted a test.", answer)
    else:
        services.store_channel(draft, author=author)
        messages.info(request, f"Saved {name}. It gets no alerts until you enable it.")
    return redirect("admin:alerts")


def _show_test(request: HttpRequest, done: str, answer: str) -> None:
    doubt = "This may not be a webhook: check that the test has arrived."
    show_result(request, f"{done} {answer}".strip(), [doubt] if WEB_PAGE in answer else [])


def _channel_in_query(request: HttpRequest) -> AlertChannel | None:
    if "channel" not in request.GET:
        return None
    try:
        return selectors.get_channel(request.GET["channel"])
    except NoSuchAlert as error:
        raise Http404(error.message) from None


def _channel_form(data: Any, kind: str, channel: AlertChannel | None) -> forms.Form:
    """Return the form of a channel, without its stored address and secret."""
    form_class = MailForm if kind == ChannelKind.MAIL else WebhookForm
    if channel is None:
        return form_class(data)
    form = form_class(data, initial={"is_enabled": channel.is_enabled, "recipients": channel.place})
    del form.fields["name"]
    if kind == ChannelKind.WEBHOOK:
        url, secret = form.fields["url"], form.fields["secret"]
        choice = cast("forms.ChoiceField", form.fields["format"])
        stored = SERVICES.get(channel_list.find(channel.name).format, SERVICES[JSON])
        choice.choices = [("", f"As it is: {stored.title}"), *FORMAT_CHOICES]
        choice.help_text = "With an address at another host, the format follows that address."
        url.required = False
        url.help_text = f"Leave it empty to keep the stored address at {channel.place}."
        secret.help_text = "Signs every message. Leave it empty to keep the stored secret."
    return form


@page("alerts/channel/<str:action>/", "alert-channel-action")
@require_POST
@permission_required(CHANGE_PERMISSION, raise_exception=True)
def channel_action(request: HttpRequest, action: str) -> HttpResponse:
    name = request.POST.get("channel", "")
    try:
        if action == "test":
            answer = services.test_channel(name)
            _show_test(request, f"{name} accepted the test.", answer)
        elif action in ("on", "off"):
            author = request.user.get_username()
            services.set_channel_enabled(name, is_enabled=action == "on", author=author)
            messages.success(request, f"Turned {name} {action} in this region.")
        elif action == "remove":
            services.delete_channel(name, author=request.user.get_username())
            messages.success(request, f"Removed {name}. It no longer gets alerts.")
            return redirect("admin:alerts")
        else:
            messages.error(request, "There is no such action.")
    except Rs3gwError as error:
        messages.error(request, error.message)
    return redirect_back(request, "admin:alerts")


@page("alerts/mail/", "mail-server")
@permission_required(CHANGE_PERMISSION, raise_exception=True)
def edit_mail_server(request: HttpRequest) -> HttpResponse:
    author, saved = request.user.get_username(), mail.saved_settings()
    here = request.build_absolute_uri(reverse("admin:index"))
    lists = (one for one in channel_list.own_channels() if one.kind == ChannelKind.MAIL)
    test_to = next((one.recipients[0] for one in lists if one.is_enabled), "")
    initial = {"admin_url": here, "test_to": test_to, **saved}
    form = MailServerForm(request.POST or None, initial=initial)
    try:
        if "remove" in request.POST:
            mail.remove(author=author)
            messages.success(request, "Removed the mail server.")
            return redirect("admin:alerts")
        if form.is_valid():
            services.save_mail_server(form.cleaned_data, author=author)
            done = "Saved the mail server for all nodes."
            if form.cleaned_data["test_to"]:
                messages.success(request, f"{done} It accepted the test.")
            else:
                messages.warning(request, f"{done} Send a test to see whether it works.")
            return redirect("admin:alerts")
    except Rs3gwError as error:
        form.add_error(getattr(error, "field", None), error.message)
    intro = "Every node of this region sends its alerts through this server."
    if not saved and mail.is_configured():
        intro += " Until you save a server, the nodes use the server in RS3GW_SMTP_URL."
    context = {"title": "Mail server", "intro": intro, "form": form, "is_removable": bool(saved)}
    return respond(request, "console/form.html", context)
