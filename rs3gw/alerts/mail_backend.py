"""Django's SMTP backend, with our trusted CAs, that reports every refused recipient."""

import smtplib
import socket
import ssl
from collections.abc import Callable, Sequence
from contextlib import suppress
from functools import cached_property, partial
from typing import Any

from django.core.mail.backends import smtp

from rs3gw.common import trusted_authorities

ADDRESSES_MAX = 4


class SomeRecipientsRefused(smtplib.SMTPRecipientsRefused):
    """The server accepted the mail, but not for these recipients."""


class _Smtp(smtplib.SMTP):
    def __init__(self, *args: Any, addresses: Sequence[str], **kwargs: Any) -> None:
        self._addresses = addresses
        super().__init__(*args, **kwargs)

    def _get_socket(self, host: str, port: int, timeout: float) -> socket.socket:
        """Connect to an address that was checked: the name may resolve to another one by now."""
        connect: Callable[..., socket.socket] = super()._get_socket  # type: ignore[misc]
        *first, last = self._addresses[:ADDRESSES_MAX] or [host]
        for address in first:
            with suppress(OSError):
                return connect(address, port, timeout)
        return connect(last, port, timeout)

    def sendmail(self, *args: Any, **kwargs: Any) -> dict[str, tuple[int, bytes]]:
        """Raise for the refused recipients: Django drops the value that names them."""
        if refused := super().sendmail(*args, **kwargs):
            raise SomeRecipientsRefused(refused)
        return refused


class _SecureSmtp(_Smtp, smtplib.SMTP_SSL):
    pass


class EmailBackend(smtp.EmailBackend):
    def __init__(self, *, addresses: Sequence[str] = (), **kwargs: Any) -> None:
        super().__init__(**kwargs)
        self._addresses = addresses

    @property
    def connection_class(self) -> Any:
        return partial(_SecureSmtp if self.use_ssl else _Smtp, addresses=self._addresses)

    @cached_property
    def ssl_context(self) -> ssl.SSLContext:
        return trusted_authorities.client_ssl_context()
