"""Reads what a request or a bucket's default says about SSE-KMS."""

import base64
import json
from typing import NamedTuple

from rs3gw.s3.core.errors import S3Error

CONTEXT_CHARS_MAX = 4096
KEY_CHARS_MAX = 2048


class BucketDefault(NamedTuple):
    """A bucket's default encryption. It is stored as `ALGORITHM [KEY] true|false`."""

    algorithm: str = ""
    key: str = ""
    has_bucket_key: bool = False

    @classmethod
    def parse(cls, text: str) -> BucketDefault:
        words = text.split(" ")
        return cls(words[0], "".join(words[1:-1]), words[-1] == "true")

    def __str__(self) -> str:
        return " ".join(filter(None, (self.algorithm, self.key, str(self.has_bucket_key).lower())))


def check_key(text: str) -> str:
    if len(text) > KEY_CHARS_MAX or " " in text or not (text.isascii() and text.isprintable()):
        raise S3Error("InvalidArgument", "Give the encryption key by its name, alias, ID or ARN.")
    return text


def parse_flag(text: str) -> bool:
    if text.lower() not in ("true", "false"):
        raise S3Error("InvalidArgument", "The bucket key must be either true or false.")
    return text.lower() == "true"


def parse_context(text: str) -> dict[str, str]:
    if len(text) > CONTEXT_CHARS_MAX:
        message = f"The encryption context has more than {CONTEXT_CHARS_MAX} characters."
        raise S3Error("InvalidArgument", message)
    try:
        pairs = json.loads(base64.b64decode(text, validate=True).decode()) if text else {}
    except ValueError, RecursionError:
        pairs = None
    if not isinstance(pairs, dict) or not all(isinstance(one, str) for one in pairs.values()):
        raise S3Error(
            "InvalidArgument",
            "The header 'x-amz-server-side-encryption-context' shall be Base64-encoded UTF-8 "
            "string holding JSON which represents a string-string map",
        )
    return pairs
