"""Tests a webhook or mail addresses, and saves them as a channel if the test is accepted."""

from dataclasses import asdict, dataclass, field, replace
from typing import cast

from django.conf import settings

from rs3gw.alerts import alert_delivery, channel_checks, channel_list, mail, services
from rs3gw.alerts.core.channel_choice import Channel, ServerFields, free_name
from rs3gw.alerts.errors import AlertError
from rs3gw.alerts.models import ChannelKind
from rs3gw.common import pasted_text
from rs3gw.common.environment.mail_server import MailServer, mail_server
from rs3gw.common.errors import SettingError
from rs3gw.common.typed_addresses import address_problem

SMTP_FORMS = (
    "smtp+tls://user@host:587 or smtps://user@host:465 with the password apart, or smtp://host:25 "
    "without one"
)


@dataclass(frozen=True, slots=True, kw_only=True)
class NewChannel:
    """`target` is a URL, or mail addresses with commas. `smtp` replaces the region's server."""

    target: str = field(repr=False)
    name: str = ""
    secret: str = field(default="", repr=False)
    format: str = ""
    smtp: str = ""
    password: str = field(default="", repr=False)
    sender: str = ""


def add(new: NewChannel, *, author: str) -> tuple[str, str, str]:
    """Return the name, a secret that was generated, and the test's answer. It can be repeated."""
    if "@" in new.target and "://" not in new.target:
        return _add_mail(new, author), "", ""
    if new.smtp or new.password or new.sender:
        raise AlertError("A webhook needs no mail server. Leave its options out.", "smtp")
    url = pasted_text.unwrap(new.target)
    name = _name_for(Channel(name=new.name, kind="webhook", place="", secrets={"url": url}))
    fields = {"url": url, "secret": new.secret, "format": new.format}
    draft, generated = services.draft_channel(name, ChannelKind.WEBHOOK, fields)
    return name, generated, services.store_after_test(draft, author=author)


def _add_mail(new: NewChannel, author: str) -> str:
    recipients = channel_checks.split_recipients(new.target)
    place = channel_checks.check_recipients(recipients)
    draft = Channel(name=new.name, kind="mail", place=place, secrets={})
    draft = replace(draft, name=_name_for(draft))
    if new.secret:
        raise AlertError("Only a webhook has a secret. Give mail a password.", "secret")
    if new.format:
        raise AlertError("Only a webhook has a format. Leave it out for mail.", "format")
    if new.smtp:
        server = _parse_server(new)
        mail.require_right_to_change()
        alert_delivery.try_before_saving(
            replace(draft, secrets={"server": cast("ServerFields", asdict(server))})
        )
        mail.store(server, mail.saved_settings().get("admin_url", ""), author=author)
    elif new.password or new.sender or not mail.is_configured():
        raise AlertError(f"Name the mail server with --smtp: {SMTP_FORMS}.", "smtp")
    else:
        alert_delivery.try_before_saving(draft)
    services.store_channel(draft, has_passed_test=True, author=author)
    return draft.name


def _parse_server(new: NewChannel) -> MailServer:
    try:
        server = mail_server(new.smtp, password=new.password, sender=settings.RS3GW_MAIL.sender)
    except SettingError:
        raise AlertError(f"Write the mail server as {SMTP_FORMS}.", "smtp") from None
    if problem := address_problem(new.smtp):
        raise AlertError(problem, "smtp")
    if bool(server.user) != bool(server.password):
        raise AlertError("Give both the user of the mail server and its password.", "password")
    # Most providers accept only the user's own address as the sender.
    return replace(
        server, sender=new.sender or (server.user if "@" in server.user else server.sender)
    )


def _name_for(draft: Channel) -> str:
    """Return the name of the stored channel with the same recipients, or a free one."""
    own = {channel.name: channel for channel in channel_list.own_channels()}
    same = [one for one in own.values() if one.recipients == draft.recipients]
    name = draft.name or (same[0].name if same else free_name(draft.kind, own))
    if name in own and own[name] not in same:
        raise AlertError(f"{name} has other recipients. Choose another name, or remove it.", "name")
    services.channel_to_change(name, ChannelKind(draft.kind))
    return name
