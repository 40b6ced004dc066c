"""Remembers why heartbeats fail to members that are running, for all processes of the node."""

import json
import logging
from collections.abc import Mapping, Sequence
from contextlib import suppress
from pathlib import Path
from typing import NamedTuple

from django.conf import settings

from cluster.core.diagnoses import PROBLEMS, is_same_failure
from cluster.core.node import NodeInfo
from cluster.errors import PeerError
from rs3gw.common import unchanged_files
from rs3gw.common.private_file import write_durably

logger = logging.getLogger(__name__)


class Failure(NamedTuple):
    cause: str
    message: str


def read_all() -> dict[str, Failure]:
    """Return the members that TLS, a key, a clock or their version cuts off, by node id."""
    try:
        stored = json.loads(unchanged_files.read_bytes(_path()))
        return {node_id: Failure(*fields) for node_id, fields in stored.items()}
    except OSError, ValueError, TypeError, AttributeError:
        return {}


def record(peers: Sequence[NodeInfo], errors: Mapping[str, PeerError]) -> None:
    """Store and log what is new after a round of heartbeats; `errors` are by address."""
    former, current = read_all(), {}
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
