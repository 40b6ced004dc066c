"""Decodes the URL-safe Base64 in which tokens, cursors and upload ids are written."""

import base64

_TO_STANDARD_ALPHABET = bytes.maketrans(b"-_", b"+/")


def decode(text: str | bytes, *, is_strict: bool = False) -> bytes:
    """Decode URL-safe Base64 into bytes. The text must include its `=` padding.

    `+` and `/` of the standard alphabet are read like `-` and `_`. Python's `urlsafe_b64decode`
    prints a warning for them, which any client could provoke, and is going to skip them.

    Args:
        is_strict: Whether other characters are an error. By default, they are skipped.

    Raises:
        ValueError: The text is not Base64.
    """
    data = text.encode("ascii") if isinstance(text, str) else text
    return base64.b64decode(data.translate(_TO_STANDARD_ALPHABET), validate=is_strict)
