"""The mail server of the region, and sending through it.

Precedence: the server that an admin saved, then this node's RS3GW_SMTP_URL, then another node's.
"""

from collections.abc import Mapping, Sequence
from dataclasses import asdict, replace
from smtplib import (
    SMTPAuthenticationError,
    SMTPException,
    SMTPRecipientsRefused,
    SMTPResponseException,
    SMTPSenderRefused,
)
from typing import Any

from django.conf import settings
from django.core.mail import EmailMessage, get_connection

from cluster import conf
from cluster import selectors as cluster
from replication.log.writes.register_writes import write_register
from rs3gw.alerts import server_route
from rs3gw.alerts.alert_registers import MAIL_SERVERS, PURPOSE, MailValue, unseal
from rs3gw.alerts.errors import AlertError, ChannelError, PartlyDelivered
from rs3gw.alerts.mail_backend import SomeRecipientsRefused
from rs3gw.common import identity, json_codec
from rs3gw.common.connection_errors import failure_reason, printable
from rs3gw.common.crypto import secretbox
from rs3gw.common.environment.mail_server import MailServer
from rs3gw.common.errors import Rs3gwError
from rs3gw.common.typed_addresses import address_problem
from rs3gw.people import current_login

# No node can have this name.
REGION_REGISTER = "of the region"
SECURITY = {"starttls": "STARTTLS (port 587)", "tls": "TLS (port 465)", "none": "None (port 25)"}
PORTS = {"starttls": 587, "tls": 465, "none": 25}
SUBJECT_CHARS_MAX = 150
TIMEOUT_SECONDS = 10
NO_SERVER_MESSAGE = "There is no mail server. Set one up under Alerts, or with RS3GW_SMTP_URL."


def saved_settings() -> dict[str, Any]:
    """Return the saved server settings without the password; empty if there are none."""
    value = MAIL_SERVERS.read(REGION_REGISTER)
    if value is None:
        return {}
    security = "tls" if value["is_secure"] else "starttls" if value["becomes_secure"] else "none"
    fields = {name: value[name] for name in ("host", "port", "user", "sender", "admin_url")}
    return {**fields, "security": security}


def is_configured() -> bool:
    return bool(settings.RS3GW_MAIL.host or MAIL_SERVERS.read_all())


def admin_url() -> str:
    """Return the admin URL for links in alerts."""
    return str(saved_settings().get("admin_url") or f"{conf.s3_url()}/admin/")


def save(fields: Mapping[str, Any], *, author: str) -> None:
    """Save the mail server for all nodes; with `test_to`, only if it accepts a mail."""
    require_right_to_change()
    is_ipv6 = fields["host"].count(":") > 1
    for field in ("admin_url",) if is_ipv6 else ("host", "admin_url"):
        if problem := address_problem(fields[field]):
            raise AlertError(problem, field)
    server = MailServer(
        **{name: fields[name] for name in ("sender", "host", "user", "password")},
        port=fields["port"] or PORTS[fields["security"]],
        is_secure=fields["security"] == "tls",
        becomes_secure=fields["security"] == "starttls",
    )
    if server.user and not server.password:
        former: Mapping[str, Any] = MAIL_SERVERS.read(REGION_REGISTER) or {}
        # The stored password goes to no other server than the one it was entered for.
        if any(former.get(name) != getattr(server, name) for name in ("host", "port", "user")):
            raise AlertError("Enter the password of this user.", "password")
        server = replace(server, password=_from_register_value(former).password)
    if server.password and not server.user:
        raise AlertError("Enter the user that the password belongs to.", "user")
    if server.password and fields["security"] == "none":
        raise AlertError("A password is only sent with STARTTLS or TLS.", "security")
    url = fields["admin_url"] and f"{fields['admin_url'].rstrip('/').removesuffix('/admin')}/admin/"
    if fields["test_to"]:
        text = f"Test: {identity.load().node_id} can send mail"
        send([fields["test_to"]], text, f"{text}.\n{url or admin_url()}\n", {}, server)
    store(server, url, author=author)


def require_right_to_change() -> None:
    if is_configured():
        current_login.require_own_person("change the mail server")


def store(server: MailServer, url: str, *, author: str) -> None:
    value: MailValue = {**_to_register_value(server), "admin_url": url}
    write_register(MAIL_SERVERS, REGION_REGISTER, value, author=author)


def remove(*, author: str) -> None:
    require_right_to_change()
    write_register(MAIL_SERVERS, REGION_REGISTER, None, author=author)


def share_local_smtp_server() -> None:
    """Let nodes without RS3GW_SMTP_URL use this node's."""
    if cluster.quorum_size() < 2 or cluster.write_refusal_reason():
        return
    name, configured = identity.load().node_id, settings.RS3GW_MAIL
    offered = MAIL_SERVERS.read(name)
    if configured.host and (offered is None or _from_register_value(offered) != configured):
        write_register(MAIL_SERVERS, name, _to_register_value(configured))
    elif offered and not configured.host:
        write_register(MAIL_SERVERS, name, None)


def current_server() -> MailServer:
    """Return the server that this node uses; raises `ChannelError` if there is none."""
    stored = MAIL_SERVERS.read_all()
    configured: MailServer = settings.RS3GW_MAIL
    if REGION_REGISTER in stored:
        return _from_register_value(stored[REGION_REGISTER])
    if configured.host:
        return configured
    if not stored:
        raise ChannelError(NO_SERVER_MESSAGE)
    return _from_register_value([*stored.values()][-1])


def send(
    to: Sequence[str],
    subject: str,
    body: str,
    headers: dict[str, str],
    server: MailServer | None = None,
) -> None:
    """Send a mail now, by default through the region's server; raises `ChannelError`."""
    # Only the settings of a node may name any address.
    is_from_settings = server is None and not saved_settings()
    server = server or current_server()
    connection = get_connection(
        host=server.host,
        route=_route_to(server, is_trusted=is_from_settings),
        port=server.port,
        username=server.user,
        password=server.password,
        use_ssl=server.is_secure,
        use_tls=server.becomes_secure,
        timeout=TIMEOUT_SECONDS,
    )
    subject = " ".join(f"[{settings.RS3GW_REGION}] {subject}".split())[:SUBJECT_CHARS_MAX]
    headers = {**headers, "Auto-Submitted": "auto-generated"}
    message = EmailMessage(subject, body, server.sender, to, headers=headers, connection=connection)
    try:
        _submit(message, server)
    finally:
        connection.fail_silently = True
        connection.close()


def _submit(message: EmailMessage, server: MailServer) -> None:
    try:
        message.send()
    except SMTPAuthenticationError:
        raise ChannelError(f"{server.host} refuses the user or the password.") from None
    except SomeRecipientsRefused as error:
        raise PartlyDelivered(
            f"{_refused_recipients_text(server, error)} The others got the mail."
        ) from None
    except SMTPRecipientsRefused as error:
        raise ChannelError(_refused_recipients_text(server, error)) from None
    except SMTPSenderRefused as error:
        answer = _format_smtp_reply(error.smtp_code, error.smtp_error)
        raise ChannelError(
            f"{server.host} refuses the sender {server.sender} ({answer})."
        ) from None
    except SMTPResponseException as error:
        answer = _format_smtp_reply(error.smtp_code, error.smtp_error)
        raise ChannelError(
            f"{server.host}:{server.port} did not accept the mail. It answered: {answer}."
        ) from None
    except UnicodeError:
        raise ChannelError("The user and the password for mail must be ASCII text.") from None
    except (SMTPException, OSError, ValueError) as error:
        reason = failure_reason(error)
        raise ChannelError(
            f"{server.host}:{server.port} did not accept the mail: {reason}. Check the server, "
            "its port and the encryption."
        ) from None


def _refused_recipients_text(server: MailServer, error: SMTPRecipientsRefused) -> str:
    refused = [
        f"{address} ({_format_smtp_reply(*answer)})" for address, answer in error.recipients.items()
    ]
    return f"{server.host} refuses mail for {', '.join(refused)}."


def _format_smtp_reply(code: int, text: str | bytes) -> str:
    return f"{code} {printable(text)}".strip() if code > 0 else "something that is not SMTP"


def _route_to(server: MailServer, *, is_trusted: bool) -> server_route.Route:
    is_secure = server.is_secure or server.becomes_secure
    try:
        route = server_route.find(
            server.host, server.port, is_secure=is_secure, is_trusted=is_trusted
        )
    except Rs3gwError as error:
        raise ChannelError(error.message) from None
    # Only TLS proves who is behind a tunnel, and smtplib cannot put it inside a proxy's TLS.
    has_tunnel = is_secure and route.proxy and route.proxy.scheme == "http"
    return route if has_tunnel else replace(route, proxy=None)


def _to_register_value(server: MailServer) -> MailValue:
    value = asdict(server)
    value["sealed"] = secretbox.seal_for_cluster(value.pop("password").encode(), purpose=PURPOSE)
    return json_codec.decode(MailValue, value)


def _from_register_value(value: Mapping[str, Any]) -> MailServer:
    fields = {name: value[name] for name in MailServer.__dataclass_fields__.keys() & value.keys()}
    return MailServer(**fields, password=unseal(value["sealed"]))
