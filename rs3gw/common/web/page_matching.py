"""Decides how well a search text matches a page."""

import re
from enum import Enum, auto
from itertools import pairwise

# Shorter texts would match the keywords of almost every page.
KEYWORD_CHARS_MIN = 2
_FILLERS = frozenset({"a", "an", "the", "my", "to", "of", "for", "set", "show"})
_SYNONYMS = {"add": "new", "create": "new", "make": "new"}


class Match(Enum):
    WHOLE_LABEL = auto()
    LABEL = auto()
    KEYWORDS = auto()
    MEANING = auto()


def match(text: str, label: str, keywords: str, meaning: str) -> Match | None:
    """Return where all words of `text` are found, in any order and also half typed."""
    typed = [word for word in _words(text) if word not in _FILLERS] or _words(text)
    if not typed:
        return None
    if "".join(_words(text)) == "".join(_words(label)):
        return Match.WHOLE_LABEL
    if _contains(label, typed):
        return Match.LABEL
    if len("".join(typed)) < KEYWORD_CHARS_MIN:
        return None
    if _contains(f"{label} {keywords}", typed):
        return Match.KEYWORDS
    return Match.MEANING if _contains(f"{label} {keywords} {meaning}", typed) else None


def _words(text: str) -> list[str]:
    return re.findall(r"\w+", text.casefold())


def _contains(text: str, typed: list[str]) -> bool:
    words = _words(text)
    # "failover" finds "Fail-over", and "life cycle" finds "Lifecycle".
    joined = [first + second for first, second in pairwise(words)]
    known = [*words, *joined, *(_SYNONYMS.get(word, word) for word in words)]

    def is_known(word: str) -> bool:
        forms = (word, _SYNONYMS.get(word, word))
        return any(each.startswith(forms) or f"{each}s" == word for each in known)

    return all(map(is_known, typed)) or is_known("".join(typed))
