"""How nodes tell each other their level: by a label in gossip, and a header in each exchange."""

from collections.abc import Mapping

from rs3gw.common.releases import CURRENT, OLDEST_NEIGHBOUR, Level, fallback_for

LABEL = "rs3gw.level"
HEADER = "X-Rs3gw-Level"
# Releases before 0.3.0 announce no level. They can be told apart by these.
_LABEL_FEATURES = "rs3gw.features"
_HEADER_PROTOCOL = "X-Rs3gw-Protocol"
# Nodes of any release keep each other's membership up to date, so that an upgrade is noticed.
MEMBERSHIP_PATHS = frozenset(
    f"/_cluster/{name}" for name in ("heartbeat", "gossip", "probe", "join", "leave")
)


def own_labels() -> dict[str, str]:
    return {LABEL: str(CURRENT.value), **_labels_for_807d75d1()}


def own_headers() -> dict[str, str]:
    return {HEADER: str(CURRENT.value), **_headers_for_807d75d1()}


def level_of_member(version: str, labels: Mapping[str, str]) -> int:
    """Return a member's level, which may be above `CURRENT`."""
    if level := parse(labels.get(LABEL, "")):
        return level
    features = labels.get(_LABEL_FEATURES, "").split()
    if version == Level.V0_1_0.release:
        return Level.V0_1_0
    if not features or "promises" in features:
        return Level.V0_2_0_807D75D1
    return Level.V0_2_0_1901A5E7 if "gate" in features else Level.V0_2_0_319FD02


def level_of_answer(headers: Mapping[str, str]) -> int:
    """Return the level in an answer's headers, named in lower case; 0 if it is before 807d75d1."""
    if level := parse(headers.get(HEADER.lower(), "")):
        return level
    return Level.V0_2_0_807D75D1 if _HEADER_PROTOCOL.lower() in headers else 0


def protocol_range(level: int) -> str:
    return "1-2" if level >= Level.V0_2_0_807D75D1 else "1-1"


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


@fallback_for(Level.V0_2_0_807D75D1)
def _labels_for_807d75d1() -> dict[str, str]:
    """It uses a feature only if every member names it."""
    features = (
        "failover gate history mail minio notifications people read-through sts timed-pauses"
        " kept-marks endpoint-class mirror notification_formats people-shares forwarded-bodies"
        " promises write-causes third-region-copies"
    )
    return {_LABEL_FEATURES: features, "rs3gw.protocol": "1-2"}


@fallback_for(Level.V0_2_0_807D75D1)
def _headers_for_807d75d1() -> dict[str, str]:
    return {_HEADER_PROTOCOL: "1-2"}
