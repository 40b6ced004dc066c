"""Decodes the URL-safe Base64 in which tokens, cursors and upload ids are written.

Use `decode` in place of `base64.urlsafe_b64decode`. That function prints a warning if the text has
a `+` or `/`, so any client could provoke warnings. Future versions of Python will also make that
function discard the two characters, which would change the decoded bytes.
"""

import base64

_TO_STANDARD_ALPHABET = bytes.maketrans(b"-_", b"+/")


def decode(text: str | bytes, *, is_strict: bool = False) -> bytes:
    """Decode URL-safe Base64 into bytes. The text must include its `=` padding.

    Both alphabets are accepted: `+` means the same as `-`, and `/` means the same as `_`.

    Args:
        is_strict: Whether a character outside both alphabets is an error. By default, such a
            character is skipped.

    Raises:
        ValueError: The text is not Base64.
    """
    data = text.encode("ascii") if isinstance(text, str) else text
    return base64.b64decode(data.translate(_TO_STANDARD_ALPHABET), validate=is_strict)
