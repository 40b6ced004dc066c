"""The settings of a notification target, and their checks."""

import re
from collections.abc import Mapping
from typing import Any, NamedTuple
from urllib.parse import SplitResult, urlsplit

from rs3gw.common.errors import Rs3gwError
from rs3gw.common.pasted_text import name_invisible
from rs3gw.common.typed_addresses import address_problem

EVERY_ACCOUNT = "*"
S3, MINIO, MINIO_ACCESS = "s3", "minio", "minio_access"
FORMATS = {S3: "Amazon S3", MINIO: "MinIO", MINIO_ACCESS: "MinIO, as a Redis list"}
DEFAULTS: Mapping[str, Any] = {
    "endpoint": "",
    "topic": "",
    "exchange": "",
    "message_format": S3,
    "accounts": ["root"],
    "is_enabled": True,
    "retention_days": 7,
    "queue_limit": 500_000,
}
HELP = {
    "endpoint": "Such as https://host/path, nats://host, amqp://user@host/vhost or redis://host/0. "
    "With TLS: tls:// for NATS, amqps://, rediss://. "
    "Everybody who can log in sees this address.",
    "topic": "The NATS subject, AMQP routing key or Redis stream. Not for webhooks.",
    "exchange": "AMQP only. Without one, the routing key is the name of a queue.",
    "secret": "The broker's password, or the key that signs a webhook's messages. If omitted, the "
    "stored secret is kept; a new webhook gets a generated one.",
    "message_format": "s3, or minio for consumers that were written for MinIO. With minio, Redis "
    "gets a hash of objects instead of a stream; with minio_access, a list of events.",
    "token": "Webhooks only: sent in the header Authorization, after the word Bearer. If omitted, "
    "the stored token is kept.",
    "has_token": "Turn this off to remove the stored token.",
    "accounts": "The teams whose buckets may use this target, separated by commas; * for all.",
    "is_enabled": "While the target is disabled, events are queued.",
    "retention_days": "Events that have waited longer are dropped.",
    "queue_limit": "When more events wait, the oldest are dropped. Each takes about 400 bytes.",
}
TARGETS_MAX = 50
TOKEN_CHARS_MAX = 8000
_MAXIMA = {"retention_days": 90, "queue_limit": 10_000_000}
# What may follow the host of a broker, as a pattern and in words.
_PATHS = {
    "nats": ("/?", "nothing"),
    "amqp": ("(/[^/?]*)?", "only a virtual host"),
    "redis": ("(/[0-9]{0,5})?", "only the number of a database"),
}


class Scheme(NamedTuple):
    kind: str
    port: int
    has_tls: bool = False


SCHEMES = {
    "http": Scheme("webhook", 80),
    "https": Scheme("webhook", 443, has_tls=True),
    "nats": Scheme("nats", 4222),
    "tls": Scheme("nats", 4222, has_tls=True),
    "amqp": Scheme("amqp", 5672),
    "amqps": Scheme("amqp", 5671, has_tls=True),
    "redis": Scheme("redis", 6379),
    "rediss": Scheme("redis", 6379, has_tls=True),
}


class BadTarget(Rs3gwError):
    """A target cannot be saved or deleted; `field` names the wrong field, if one is."""

    code = "InvalidRequest"

    def __init__(self, message: str, field: str | None = None) -> None:
        super().__init__(message)
        self.field = field


def kind_from_url(url: str) -> str:
    return SCHEMES[urlsplit(url).scheme].kind


def path_with_query(url: SplitResult) -> str:
    return url.path + (f"?{url.query}" if url.query else "")


def needs_secret(fields: Mapping[str, Any]) -> bool:
    return kind_from_url(fields["endpoint"]) == "webhook" or bool(
        urlsplit(fields["endpoint"]).username
    )


def validate_settings(name: str, fields: Mapping[str, Any]) -> dict[str, Any]:
    """Return the settings of a target in their normal form, or raise `BadTarget`."""
    if not re.fullmatch(r"[A-Za-z0-9_][A-Za-z0-9_-]{0,62}", name):
        raise BadTarget(
            name_invisible("A name has 1 to 63 letters, digits, hyphens and underscores.", name),
            "name",
        )
    kind = _check_url(fields["endpoint"])
    if kind == "webhook" and fields["topic"]:
        raise BadTarget("A webhook has no topic. Leave it empty.", "topic")
    if kind != "webhook" and not re.fullmatch(r"[\w.:/{}-]{1,249}", fields["topic"], re.ASCII):
        raise BadTarget("Enter a topic such as s3.events, without spaces or wildcards.", "topic")
    if not re.fullmatch(r"[\w.:-]{0,249}" if kind == "amqp" else "", fields["exchange"], re.ASCII):
        raise BadTarget("Only AMQP has an exchange, with a name such as amq.topic.", "exchange")
    if fields["message_format"] not in FORMATS:
        raise BadTarget(f"Choose one of the formats {', '.join(FORMATS)}.", "message_format")
    if fields["message_format"] == MINIO_ACCESS and kind != "redis":
        raise BadTarget("Only Redis has lists. Choose the format minio.", "message_format")
    if not all(isinstance(one, str) and one.isprintable() for one in fields["accounts"]):
        raise BadTarget("Teams must be a list of names.", "accounts")
    for field, most in _MAXIMA.items():
        if not 1 <= fields[field] <= most:
            raise BadTarget(f"Set {field.replace('_', ' ')} to between 1 and {most:,}.", field)
    return {**fields, "accounts": sorted(set(fields["accounts"]))}


def check_token(token: str, kind: str) -> None:
    if kind != "webhook":
        raise BadTarget("Only webhooks have a token. Give a broker's as the secret.", "token")
    if not re.fullmatch(r"[!-~]+( [!-~]+)?", token) or len(token) > TOKEN_CHARS_MAX:
        raise BadTarget(
            "Enter the token alone, or a scheme, a space and the token. "
            f"Use at most {TOKEN_CHARS_MAX:,} printable ASCII characters.",
            "token",
        )


def authorization_header(token: str) -> str:
    """Return the header for a token. As at MinIO, a token of two words names its own scheme."""
    return token if " " in token else f"Bearer {token}"


def _check_url(text: str) -> str:
    """Return the kind of target that an address names."""
    try:
        url = urlsplit(text)
        is_valid = url.scheme in SCHEMES and url.hostname and url.port != 0 and not url.fragment
    except ValueError:
        is_valid = False
    if not is_valid or not re.fullmatch(r"[!-~]{1,2000}", text):
        schemes = ", ".join(f"{scheme}://" for scheme in SCHEMES)
        raise BadTarget(f"Enter an address with one host that begins with {schemes}.", "endpoint")
    if problem := address_problem(text):
        raise BadTarget(problem, "endpoint")
    kind = kind_from_url(text)
    if url.password is not None:
        raise BadTarget(
            "Take the password out of the address, and give it as the secret.", "endpoint"
        )
    if kind == "webhook" and url.username:
        raise BadTarget("A webhook has no user. Its messages are signed instead.", "endpoint")
    if kind == "amqp" and not url.username:
        raise BadTarget("Name the user in the address: amqp://user@host.", "endpoint")
    if kind in _PATHS and not re.fullmatch(_PATHS[kind][0], path_with_query(url)):
        raise BadTarget(
            f"In this address, {_PATHS[kind][1]} may follow the host and port.", "endpoint"
        )
    return kind
