"""Patterns of policies: `*`, `?` and policy variables, matched in linear time.

A pattern is cut at its stars. Each piece is then searched once, behind the piece before it: the
first place found is always good enough, so there is no backtracking.
"""

import re
from collections.abc import Callable, Iterator
from dataclasses import dataclass

Lookup = Callable[[str], str | None]
# `${*}` stands for the character itself.
_ESCAPED = frozenset("*?$")
_VARIABLE = re.compile(r"\$\{([^{}]*)\}")
_DEFAULTED = re.compile(r"\s*([^\s,]+)\s*,\s*'(.*)'\s*", re.DOTALL)


@dataclass(frozen=True, slots=True)
class Variable:
    """A policy variable: its context key, and the default for a missing key."""

    key: str
    default: str | None = None


@dataclass(frozen=True, slots=True)
class AnyChar:
    """The wildcard `?`."""


Token = str | AnyChar | Variable


@dataclass(frozen=True, slots=True)
class Piece:
    """The characters between two stars."""

    tokens: tuple[Token, ...]
    literal: str | None
    regex: re.Pattern[str] | None
    size: int

    def at(self, text: str, start: int) -> bool:
        if self.literal is not None:
            return text.startswith(self.literal, start)
        return self.regex is not None and self.regex.match(text, start) is not None

    def find(self, text: str, start: int, end: int) -> int:
        """Return the first position between `start` and `end`; -1 for none."""
        if self.literal is not None:
            return text.find(self.literal, start, end)
        match = self.regex.search(text, start, end) if self.regex else None
        return match.start() if match else -1


@dataclass(frozen=True, slots=True)
class Pattern:
    text: str
    pieces: tuple[Piece, ...]

    @property
    def is_fixed(self) -> bool:
        """Whether the pattern has no wildcards and no variables."""
        return len(self.pieces) == 1 and self.pieces[0].literal is not None

    def matches(self, text: str, lookup: Lookup) -> bool:
        """Return whether the whole text matches; a variable without a value matches nothing."""
        pieces = _bind_variables(self.pieces, lookup)
        if pieces is None:
            return False
        first, last = pieces[0], pieces[-1]
        if len(pieces) == 1:
            return len(text) == first.size and first.at(text, 0)
        position, end = first.size, len(text) - last.size
        if position > end or not first.at(text, 0) or not last.at(text, end):
            return False
        for piece in pieces[1:-1]:
            index = piece.find(text, position, end)
            if index < 0:
                return False
            position = index + piece.size
        return True

    def matches_all_with_prefix(self, start: str, lookup: Lookup) -> bool:
        """Return whether every text that begins with `start` matches."""
        ends_with_star = len(self.pieces) > 1 and not self.pieces[-1].tokens
        return ends_with_star and self.matches(start, lookup)

    def matches_some_with_prefix(self, start: str, lookup: Lookup) -> bool:
        """Return whether any text that begins with `start` can match."""
        pieces = _bind_variables(self.pieces, lookup)
        if pieces is None or (len(pieces) == 1 and pieces[0].size < len(start)):
            return False
        # The first star takes the rest of `start`, so only what precedes it can differ.
        wanted: list[str | None] = []
        for token in pieces[0].tokens:
            wanted += [None] if isinstance(token, AnyChar) else list(str(token))
        return all(char in (None, given) for char, given in zip(wanted, start, strict=False))


def _compile_piece(tokens: tuple[Token, ...]) -> Piece:
    if any(isinstance(token, Variable) for token in tokens):
        return Piece(tokens, None, None, 0)
    if all(isinstance(token, str) for token in tokens):
        literal = "".join(str(token) for token in tokens)
        return Piece(tokens, literal, None, len(literal))
    source = "".join(
        "." if isinstance(token, AnyChar) else re.escape(str(token)) for token in tokens
    )
    size = sum(1 if isinstance(token, AnyChar) else len(str(token)) for token in tokens)
    return Piece(tokens, None, re.compile(source, re.DOTALL), size)


def _bind_variables(pieces: tuple[Piece, ...], lookup: Lookup) -> tuple[Piece, ...] | None:
    """Replace variables by their values, in which wildcards have no meaning."""
    bound: list[Piece] = []
    for piece in pieces:
        if piece.literal is not None or piece.regex is not None:
            bound.append(piece)
            continue
        tokens = tuple(_resolve_token(token, lookup) for token in piece.tokens)
        if None in tokens:
            return None
        bound.append(_compile_piece(tuple(token for token in tokens if token is not None)))
    return tuple(bound)


def _resolve_token(token: Token, lookup: Lookup) -> Token | None:
    if not isinstance(token, Variable):
        return token
    value = lookup(token.key)
    return token.default if value is None else value


def _parse_variable(inside: str) -> Token:
    if inside.strip() in _ESCAPED:
        return inside.strip()
    defaulted = _DEFAULTED.fullmatch(inside)
    if defaulted:
        return Variable(defaulted[1].lower(), defaulted[2])
    return Variable(inside.strip().lower())


def _literal_tokens(text: str, *, wildcards: bool) -> Iterator[Token | None]:
    """Yield the tokens of a text without variables; None for a star."""
    if not wildcards:
        if text:
            yield text
        return
    for part in re.split(r"([*?])", text):
        if part == "*":
            yield None
        elif part == "?":
            yield AnyChar()
        elif part:
            yield part


def _tokenize(text: str, *, wildcards: bool, variables: bool) -> Iterator[Token | None]:
    position = 0
    for match in _VARIABLE.finditer(text) if variables else ():
        if not match[1].strip():
            continue
        yield from _literal_tokens(text[position : match.start()], wildcards=wildcards)
        yield _parse_variable(match[1])
        position = match.end()
    yield from _literal_tokens(text[position:], wildcards=wildcards)


def compile_pattern(text: str, *, variables: bool, wildcards: bool = True) -> Pattern:
    """Compile a pattern.

    Args:
        variables: Whether `${key}` stands for a value of the context.
        wildcards: Whether `*` and `?` stand for other characters.
    """
    pieces: list[list[Token]] = [[]]
    for token in _tokenize(text, wildcards=wildcards, variables=variables):
        if token is not None:
            pieces[-1].append(token)
        elif pieces[-1] or len(pieces) == 1:
            pieces.append([])
    return Pattern(text, tuple(_compile_piece(tuple(tokens)) for tokens in pieces))


def no_variables(_: str) -> None:
    """The lookup for patterns without variables."""
