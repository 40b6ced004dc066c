"""How nodes tell each other their level: by a label in gossip, and a header in each exchange."""

from collections.abc import Mapping

from rs3gw.common.releases import CURRENT, OLDEST_NEIGHBOUR, Level

LABEL = "rs3gw.level"
HEADER = "X-Rs3gw-Level"
# Nodes of any release keep each other's membership up to date, so that an upgrade is noticed.
MEMBERSHIP_PATHS = frozenset(
    f"/_cluster/{name}" for name in ("heartbeat", "gossip", "probe", "join", "leave")
)


def own_labels() -> dict[str, str]:
    return {LABEL: str(CURRENT.value)}


def own_headers() -> dict[str, str]:
    return {HEADER: str(CURRENT.value)}


def level_of_member(version: str, labels: Mapping[str, str]) -> int:
    """Return a member's level, which may be above `CURRENT`; 0 for a release before 0.3.0."""
    if level := parse(labels.get(LABEL, "")):
        return level
    # Those releases announce no level. Of any other member, nothing is known yet. If it is too
    # old, its requests and answers show that.
    return 0 if version.startswith(("0.1.", "0.2.")) else OLDEST_NEIGHBOUR


def level_of_answer(headers: Mapping[str, str]) -> int:
    """Return the level in an answer's headers, named in lower case; 0 if it is before 0.3.0."""
    return parse(headers.get(HEADER.lower(), ""))


def parse(text: str) -> int:
    """Return the level in a label or a header; 0 for none."""
    return int(text) if text.isascii() and text.isdecimal() and len(text) < 5 else 0


def is_too_old(level: int) -> bool:
    return level < OLDEST_NEIGHBOUR


def is_refused(level: int, path: str) -> bool:
    """Return whether a node of this level neither gets nor may send a request of this path."""
    return is_too_old(level) and path not in MEMBERSHIP_PATHS


def describe_too_old(level: int = 0) -> str:
    """Return what is wrong with a neighbour, in words that follow its name."""
    oldest = OLDEST_NEIGHBOUR.release
    release = Level(level).release if level else f"a release before {oldest}"
    return f"runs {release}, which is too old to work beside {CURRENT.release}"


def upgrade_advice(where: str = "there") -> str:
    return f"Install {OLDEST_NEIGHBOUR.release} {where} first. Changes wait until then."
