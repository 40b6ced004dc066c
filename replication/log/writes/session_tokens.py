"""Session tokens let a client read its own writes on any node.

A response names the newest change of each writer as `actor:seq`, separated by commas. If the client
sends that back, a node answers once it has applied these changes.
"""

import re
from collections.abc import Mapping

WRITERS_MAX = 32
_TEXT = re.compile(r"\d{1,19}:\d{1,19}(, *\d{1,19}:\d{1,19})*", re.ASCII)
NUMBER_MAX = 2**63 - 1


class MalformedToken(ValueError):
    """The text is not a session token."""


def is_satisfied(token: Mapping[int, int], frontiers: Mapping[int, int]) -> bool:
    """Return whether a node with these frontiers has applied the changes of a token."""
    return all(frontiers.get(actor, 0) >= seq for actor, seq in token.items())


def parse_token(text: str) -> dict[int, int]:
    """Read the token in a header; of several changes of a writer the newest counts.

    Raises:
        MalformedToken: It has another form, or names more than `WRITERS_MAX` writers.
    """
    if len(text) > WRITERS_MAX * 44 or not _TEXT.fullmatch(text):
        raise MalformedToken("A session token is a comma-separated list of actor:seq.")
    newest: dict[int, int] = {}
    for pair in text.split(","):
        actor, seq = (int(number) for number in pair.split(":"))
        if max(actor, seq) > NUMBER_MAX:
            raise MalformedToken("A number of the session token has more than 63 bits.")
        newest[actor] = max(seq, newest.get(actor, 0))
    if len(newest) > WRITERS_MAX:
        raise MalformedToken(f"A session token names at most {WRITERS_MAX} writers.")
    return newest
