"""Django's SMTP backend, with our trusted CAs, that reports every refused recipient."""

import smtplib
import ssl
from functools import cached_property
from typing import Any

from django.core.mail.backends import smtp

from rs3gw.common import trusted_authorities


class SomeRecipientsRefused(smtplib.SMTPRecipientsRefused):
    """The server accepted the mail, but not for these recipients."""


class _Smtp(smtplib.SMTP):
    def sendmail(self, *args: Any, **kwargs: Any) -> dict[str, tuple[int, bytes]]:
        """Raise for the refused recipients: Django drops the value that names them."""
        if refused := super().sendmail(*args, **kwargs):
            raise SomeRecipientsRefused(refused)
        return refused


class _SecureSmtp(_Smtp, smtplib.SMTP_SSL):
    pass


class EmailBackend(smtp.EmailBackend):
    @property
    def connection_class(self) -> type[smtplib.SMTP]:
        return _SecureSmtp if self.use_ssl else _Smtp

    @cached_property
    def ssl_context(self) -> ssl.SSLContext:
        return trusted_authorities.client_ssl_context()
