"""Moves the lanes to members past the events that writers have pushed there themselves.

Each answer to a push has the member's frontiers. They stay in memory, and one commit saves those of
all members. If they are lost, the lanes ask the members.
"""

import logging
import threading
from collections.abc import Mapping
from functools import cache, partial

from cluster.core.node import NodeInfo
from cluster.rpc.peer_threads import threads
from replication.log import event_log
from replication.log.sending import lanes
from rs3gw.common import clock, process_state
from rs3gw.storage import commit

logger = logging.getLogger(__name__)
# Well within the head start that the lanes give to pushes.
SAVE_SECONDS = 1.0
# The frontiers by node id and writer id of a member, whose new disk would begin again.
_Progress = dict[tuple[str, int], dict[int, int]]
_unsaved: _Progress = process_state.resettable({})
_lock = threading.Lock()


def record(node: NodeInfo, frontiers: Mapping[int, int]) -> None:
    if not frontiers:
        return
    with _lock:
        if not _unsaved:
            threads.submit(("members", "SAVE", "progress"), _save_soon)
        known = _unsaved.setdefault((node.node_id, node.actor), {})
        for actor, seq in frontiers.items():
            known[actor] = max(seq, known.get(actor, 0))


def _save_soon() -> None:
    clock.sleep(SAVE_SECONDS)
    with _lock:
        progress = _unsaved.copy()
        _unsaved.clear()
    try:
        if progress:
            commit.run(partial(_save, progress))
    except Exception:
        logger.debug("the progress of members was not saved", exc_info=True)


def _save(progress: _Progress) -> None:
    # Members have mostly come equally far.
    position_of = cache(event_log.confirmed_position)
    for (node_id, actor), frontiers in sorted(progress.items()):
        lanes.confirm_frontiers(node_id, frontiers, peer_actor=actor, position_of=position_of)
