"""Decodes text files from any editor: with byte order marks, and with any line ends."""

import codecs
from typing import BinaryIO

FILE_BYTES_MAX = 4 * 2**20
BOM = "\ufeff"
_ENCODING_BY_BOM = {
    codecs.BOM_UTF8: "utf-8-sig",
    codecs.BOM_UTF16_LE: "utf-16",
    codecs.BOM_UTF16_BE: "utf-16",
}


class UnreadableFile(ValueError):
    """A file is not text, or is too large; the message says what to do."""


def read_text(file: BinaryIO) -> str:
    """Return the text of a file that a person wrote; raise `UnreadableFile`."""
    data = file.read(FILE_BYTES_MAX + 1)
    if len(data) > FILE_BYTES_MAX:
        raise UnreadableFile(f"it is too large; at most {FILE_BYTES_MAX} bytes are read")
    try:
        return decode_text(data)
    except UnicodeDecodeError as error:
        raise UnreadableFile(encoding_problem(error)) from None


def decode_text(data: bytes) -> str:
    r"""Return the text of a file without its byte order mark, its lines ending in `\n`.

    Raises:
        UnicodeDecodeError: It is neither UTF-8 nor marked as UTF-16.
    """
    encoding = next(
        (name for mark, name in _ENCODING_BY_BOM.items() if data.startswith(mark)), "utf-8"
    )
    return data.decode(encoding).replace("\r\n", "\n").replace("\r", "\n")


def position(text: str, offset: int) -> str:
    """Return the place of a character as editors show it, such as `line 3, column 5`."""
    line, column = text.count("\n", 0, offset) + 1, offset - text.rfind("\n", 0, offset)
    return f"line {line}, column {column}"


def encoding_problem(error: UnicodeDecodeError) -> str:
    """Return where a file has a byte that cannot be decoded, and what to do."""
    before = error.object[: error.start].decode(error.encoding, "replace")
    return f"{position(before, len(before))}: this character is not UTF-8; save the file as UTF-8"
