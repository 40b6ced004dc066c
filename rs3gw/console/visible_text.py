"""Shows keys and tags with marks for their invisible characters.

Control characters, outer spaces and marks of text direction could make two names look alike.
"""

import unicodedata
from itertools import groupby

from django.utils.html import format_html, format_html_join
from django.utils.safestring import SafeString

_SPACE = " "
_REPLACEMENTS = {" ": "·", "\n": "\\n", "\r": "\\r", "\t": "\\t"}
_DIRECTION_MARKS = frozenset(
    "\u061c\u200b\u200e\u200f\u202a\u202b\u202c\u202d\u202e\u2066\u2067\u2068\u2069"
)
_HIDDEN_CATEGORIES = frozenset({"Cc", "Cs", "Zl", "Zp"})


def mark_invisible_characters(text: str) -> SafeString:
    """Return HTML that shows a text unambiguously, and isolates its direction."""
    last = len(text) - 1
    hidden = [
        _is_hidden(character)
        or (character == _SPACE and (index in (0, last) or text[index - 1] == _SPACE))
        for index, character in enumerate(text)
    ]
    pieces: list[tuple[str]] = []
    for is_hidden, group in groupby(zip(text, hidden, strict=True), key=lambda pair: pair[1]):
        characters = [character for character, _ in group]
        if is_hidden:
            pieces += [(_character_markup(character),) for character in characters]
        else:
            pieces.append(("".join(characters),))
    return format_html("<bdi>{}</bdi>", format_html_join("", "{}", pieces))


def _is_hidden(character: str) -> bool:
    if character.isascii():
        return not character.isprintable()
    kind = unicodedata.category(character)
    return (
        character in _DIRECTION_MARKS
        or kind in _HIDDEN_CATEGORIES
        or kind == "Zs"
        or character == "\ufeff"
    )


def _character_markup(character: str) -> SafeString:
    code = f"U+{ord(character):04X}"
    name = unicodedata.name(character, "")
    title = f"{code} {name}".strip()
    return format_html(
        '<mark class="odd" title="{}">{}</mark>', title, _REPLACEMENTS.get(character, code)
    )
