"""Makes names comparable whatever their letter case and Unicode form."""

from unicodedata import normalize


def fold(text: str) -> str:
    """Return the same text for `Größe`, `GRÖSSE` and their decomposed forms. Accents count."""
    if text.isascii():
        return text.lower()
    folded = normalize("NFKD", text).casefold()
    # Turkish pairs the dotted and the dotless i differently from other languages.
    folded = folded.replace("i\u0307", "i").replace("\u0131", "i")
    return normalize("NFKC", folded)
