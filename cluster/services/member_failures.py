"""Remembers why heartbeats fail to members that are running, for all processes of the node."""

import json
import logging
from collections.abc import Mapping, Sequence
from contextlib import suppress
from pathlib import Path
from typing import NamedTuple

from django.conf import settings

from cluster.core.diagnoses import PROBLEMS, TEXT_CHARS_MAX, is_same_failure
from cluster.core.node import NodeInfo
from cluster.errors import PeerError
from rs3gw.common import clock, live_columns, unchanged_files
from rs3gw.common.private_file import write_durably

logger = logging.getLogger(__name__)
HANG_KEPT_SECONDS = 10.0
_HANG = "hang of "


class Failure(NamedTuple):
    cause: str
    message: str


def read_all() -> dict[str, Failure]:
    """Return by node id each member that hangs, or is cut off by TLS, a key, clock or version."""
    return _read_stored() | hanging()


def record_hang(node_id: str, part: str, text: str) -> None:
    """Remember for a few seconds that a member has said that its disk or database hangs."""
    if part in PROBLEMS:
        notice = [node_id, clock.monotonic(), part, text[:TEXT_CHARS_MAX]]
        live_columns.keep_value(_HANG + node_id, notice)


def hanging() -> dict[str, Failure]:
    """Return the members that have reported a hang in the last few seconds, by node id."""
    advice = "The node returns by itself when a write succeeds."
    return {
        node_id: Failure(part, f"{text} {advice}")
        for node_id, at, part, text in live_columns.find_values(_HANG)
        if clock.monotonic() - at < HANG_KEPT_SECONDS
    }


def _read_stored() -> dict[str, Failure]:
    try:
        stored = json.loads(unchanged_files.read_bytes(_path()))
        return {node_id: Failure(*fields) for node_id, fields in stored.items()}
    except OSError, ValueError, TypeError, AttributeError:
        return {}


def record(peers: Sequence[NodeInfo], errors: Mapping[str, PeerError]) -> None:
    """Store and log what is new after a round of heartbeats; `errors` are by address."""
    former, current = _read_stored(), {}
    for peer in peers:
        error, known = errors.get(peer.address), former.get(peer.node_id)
        if error is None or error.cause not in PROBLEMS:
            continue
        if (
            known is None
            or known.cause != error.cause
            or not is_same_failure(known.cause, known.message, error.message)
        ):
            known = Failure(str(error.cause), error.message)
            logger.warning("%s %s: %s", peer.node_id, PROBLEMS[known.cause], known.message)
        current[peer.node_id] = known
    if current != former:
        # Heartbeats go on when the disk is full.
        with suppress(OSError):
            _path().parent.mkdir(mode=0o700, exist_ok=True)
            write_durably(_path(), json.dumps(current))


def _path() -> Path:
    return Path(settings.RS3GW_DATA_DIR) / "run" / "member-failures.json"
