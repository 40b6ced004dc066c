"""Django's SMTP backend, with our trusted CAs, that reports every refused recipient."""

import smtplib
import socket
import ssl
from functools import cached_property, partial
from typing import Any

from django.core.mail.backends import smtp

from rs3gw.alerts.server_route import Route
from rs3gw.common import trusted_authorities


class SomeRecipientsRefused(smtplib.SMTPRecipientsRefused):
    """The server accepted the mail, but not for these recipients."""


class _Smtp(smtplib.SMTP):
    def __init__(self, *args: Any, route: Route, **kwargs: Any) -> None:
        self._route = route
        super().__init__(*args, **kwargs)

    def _get_socket(self, host: str, port: int, timeout: float) -> socket.socket:
        sock, _ = self._route.open()
        sock.settimeout(timeout)
        return sock

    def sendmail(self, *args: Any, **kwargs: Any) -> dict[str, tuple[int, bytes]]:
        """Raise for the refused recipients: Django drops the value that names them."""
        if refused := super().sendmail(*args, **kwargs):
            raise SomeRecipientsRefused(refused)
        return refused


class _SecureSmtp(_Smtp, smtplib.SMTP_SSL):
    def _get_socket(self, host: str, port: int, timeout: float) -> socket.socket:
        sock = super()._get_socket(host, port, timeout)
        return self.context.wrap_socket(sock, server_hostname=host)


class EmailBackend(smtp.EmailBackend):
    def __init__(self, *, route: Route | None = None, **kwargs: Any) -> None:
        super().__init__(**kwargs)
        self._route = route or Route(self.host, self.port, False, [self.host], None)

    @property
    def connection_class(self) -> Any:
        return partial(_SecureSmtp if self.use_ssl else _Smtp, route=self._route)

    @cached_property
    def ssl_context(self) -> ssl.SSLContext:
        return trusted_authorities.client_ssl_context()
