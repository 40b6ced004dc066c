"""Decodes text files from any editor: with byte order marks, and with any line ends."""

import codecs

MARK = "\ufeff"
_MARKS = {
    codecs.BOM_UTF8: "utf-8-sig",
    codecs.BOM_UTF16_LE: "utf-16",
    codecs.BOM_UTF16_BE: "utf-16",
}


def text_of(data: bytes) -> str:
    r"""Return the text of a file without its byte order mark, its lines ending in `\n`.

    Raises:
        UnicodeDecodeError: It is neither UTF-8 nor marked as UTF-16.
    """
    encoding = next((name for mark, name in _MARKS.items() if data.startswith(mark)), "utf-8")
    return data.decode(encoding).replace("\r\n", "\n").replace("\r", "\n")
