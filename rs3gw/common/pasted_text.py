"""Removes what chats, mail programs and terminals add to a token, a key or an address.

A name is never changed like that. If such an addition makes a name invalid, the refusal says so.
"""

import re
import unicodedata

_WRAPPING = "\"'`‘’‚“”„«»<> \t\r\n"
_HYPHENS = str.maketrans("‐‑", "--")
_LINE_BREAK = re.compile(r"(?<![ \t])[ \t]*\\?[\r\n][\s>]*")
_QUOTED = re.compile(r"[\"'`‘‚“„«»<]{1,3}(.+?)[\"'`‘’“”«»>]{1,3}[,;.]?", re.DOTALL)
# `Backup key: `, `"SecretAccessKey": ` or `export RS3GW_TOKEN=`, but not the start of `key=1`.
_LABEL = re.compile(
    r"\"?[\w -]{0,30}(?:key|key[ _]?id|secret|token)(?:\":|:\s|[\t\r\n])"
    r"|(?:[\w -]{0,30}pass(?:word|phrase)|root(?:user|pass)):\s"
    r"|(?:export )?minio_root_(?:user|password)[=:]"
    r"|(?:export )?\w{1,30}_(?:key|key_id|secret|token) ?="
    r"|(?:backup|pairing|secret|access|secret access) key(?: id)?(?: [-:=] |[ :])",
    re.IGNORECASE,
)


def unwrap(text: str) -> str:
    """Return a value without quotes around it, invisible marks and line breaks."""
    visible = "".join(char for char in text if unicodedata.category(char) != "Cf")
    return _LINE_BREAK.sub("", visible.translate(_HYPHENS).strip().strip(_WRAPPING))


def token(text: str, prefix: str = "") -> str:
    """Return a token. One that has a `prefix` may have been copied with its whole command."""
    text = unwrap(text)
    if prefix and text.count(prefix) == 1:
        rest = text[text.index(prefix) :]
        text = re.split(r"\s(?:--[a-z]+\b|&&)|--systemd$|[\"'`’“”»>]", rest)[0].rstrip(".,")
    # A field of one line turns a line break into a space.
    return "".join(text.split())


def secret(text: str) -> str:
    """Return a key without its label and a pair of quotes. Any other character may be its own.

    Backups are encrypted with the result, so a text must give the same one in every release.
    """
    text = _unquoted("".join(char for char in text if unicodedata.category(char) != "Cf"))
    label = _LABEL.match(text)
    return _unquoted(text[label.end() :]) if label else text


def name_invisible(problem: str, name: str) -> str:
    """Return why a name is refused, followed by a sentence on its first invisible character.

    A name with a non-breaking or zero-width space looks valid, so the rule alone does not help the
    person who typed it. If the name has no such character, `problem` is returned unchanged.
    """
    for position, character in enumerate(name, start=1):
        if not character.isprintable():
            described = f"U+{ord(character):04X} {unicodedata.name(character, '')}".strip()
            separator = " " if problem.endswith(".") else ". "
            return f"{problem}{separator}Character {position} is the invisible {described}."
    return problem


def _unquoted(text: str) -> str:
    text = text.strip()
    quoted = _QUOTED.fullmatch(text)
    is_json_member = '":' in text
    return quoted[1].strip() if quoted and not is_json_member else text
