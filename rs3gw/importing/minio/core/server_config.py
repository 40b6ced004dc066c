"""Reads MinIO's configuration, and turns its notification targets into ours."""

import base64
import re
from collections.abc import Callable, Mapping
from dataclasses import dataclass
from typing import Any
from urllib.parse import quote, unquote, urlsplit

from rs3gw.notifications.core.target_settings import MINIO, MINIO_ACCESS

DEFAULT_ID = "_"
_VARIABLE = re.compile(r"^# (MINIO_\w[^=\s]*)=(.*)$", re.MULTILINE)
_PAIR = re.compile(r'(\w+)=(?:"([^"]*)"|(\S*))')
_ON = ("on", "true", "1", "yes", "enabled")
Setting = Callable[[str], str]


@dataclass(frozen=True, slots=True)
class ServerConfig:
    """The text of `mc admin config export`."""

    variables: Mapping[str, str]
    sections: Mapping[str, Mapping[str, str]]

    @classmethod
    def parse(cls, text: str) -> ServerConfig:
        lines = (line.partition(" ") for line in text.splitlines() if not line.startswith("#"))
        sections = {
            name: {key: quoted or plain for key, quoted, plain in _PAIR.findall(pairs)}
            for name, _, pairs in lines
        }
        return cls(dict(_VARIABLE.findall(text)), sections)

    def get(self, section: str, key: str, target_id: str = DEFAULT_ID) -> str:
        """Return a value; an environment variable comes before the stored one."""
        variable = f"MINIO_{section}_{key}".upper()
        if target_id != DEFAULT_ID:
            variable, section = f"{variable}_{target_id}", f"{section}:{target_id}"
        return self.variables.get(variable) or self.sections.get(section, {}).get(key, "")

    @property
    def region(self) -> str:
        """The only region that clients may sign for; "" if they may sign for any."""
        named = self.get("site", "region") or self.get("region", "name")
        return named or self.variables.get("MINIO_REGION", "")

    def target(self, kind: str, target_id: str, notes: list[str]) -> dict[str, Any] | None:
        """Return the fields of a target here; None if its kind or its address is not known."""

        def setting(key: str) -> str:
            return self.get(f"notify_{kind}", key, target_id)

        if kind not in KINDS or not any(map(setting, ("endpoint", "address", "url"))):
            return None
        if setting("client_cert"):
            notes.append("Its client certificate is left out: rs3gw sends none.")
        try:
            return {"message_format": MINIO} | KINDS[kind](setting, notes)
        except ValueError:
            return None


def _webhook_fields(setting: Setting, _: list[str]) -> dict[str, Any]:
    url, token = urlsplit(setting("endpoint")), setting("auth_token")
    if url.username and not token:
        login = f"{unquote(url.username)}:{unquote(url.password or '')}"
        token = f"Basic {base64.b64encode(login.encode()).decode()}"
    endpoint = url._replace(netloc=url.netloc.rpartition("@")[2]).geturl()
    return {"endpoint": endpoint, "token": "" if token == "*redacted*" else token}  # noqa: S105


def _nats_fields(setting: Setting, notes: list[str]) -> dict[str, Any]:
    if setting("jetstream") not in _ON:
        notes.append(
            "rs3gw waits for JetStream to confirm each event. Add a stream for the subject."
        )
    scheme = "tls" if setting("tls") in _ON else "nats"
    return {
        "endpoint": _build_url(scheme, setting("username"), setting("address")),
        "topic": setting("subject"),
        "secret": setting("password") or setting("token"),
    }


def _amqp_fields(setting: Setting, notes: list[str]) -> dict[str, Any]:
    url = urlsplit(setting("url"))
    if setting("exchange"):
        notes.append("rs3gw does not declare the exchange. Make sure that it is durable.")
    address = url.netloc.rpartition("@")[2] + url.path
    return {
        "endpoint": _build_url(url.scheme, unquote(url.username or "guest"), address),
        "topic": setting("routing_key"),
        "exchange": setting("exchange"),
        "secret": unquote(url.password or "guest"),
    }


def _redis_fields(setting: Setting, _: list[str]) -> dict[str, Any]:
    return {
        "endpoint": _build_url("redis", setting("user"), setting("address")),
        "topic": setting("key"),
        "secret": setting("password"),
        "message_format": MINIO_ACCESS if setting("format") == "access" else MINIO,
    }


def _build_url(scheme: str, user: str, address: str) -> str:
    return f"{scheme}://{quote(user, safe='')}@{address}" if user else f"{scheme}://{address}"


KINDS = {
    "webhook": _webhook_fields,
    "nats": _nats_fields,
    "amqp": _amqp_fields,
    "redis": _redis_fields,
}
