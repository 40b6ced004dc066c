"""Asks several members at once, until enough have answered.

A dead or slow member delays nobody, and one that has just failed is not asked. All requests share
the threads, and each question to a member has a time limit.
"""

import logging
import threading
from collections.abc import Callable, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from typing import Any

from django.db import connection

from cluster import transport
from cluster.core.node import NodeInfo
from replication.log import links
from rs3gw.common import clock

logger = logging.getLogger(__name__)
THREADS_MAX = 32
ASK_TIMEOUT_SECONDS = 2.0

Ask = Callable[[transport.PeerClient], bytes]
Enough = Callable[[Mapping[str, bytes]], bool]

_pool = ThreadPoolExecutor(max_workers=THREADS_MAX, thread_name_prefix="poll")


class _Poll:
    def __init__(self, asked: int) -> None:
        self.answers: dict[str, bytes] = {}
        self._unanswered = asked
        self._changed = threading.Condition()

    def settle(self, node_id: str, answer: bytes | None) -> None:
        with self._changed:
            self._unanswered -= 1
            if answer is not None:
                self.answers[node_id] = answer
            self._changed.notify_all()

    def wait(self, is_enough: Enough, timeout_seconds: float) -> dict[str, bytes]:
        with self._changed:
            self._changed.wait_for(
                lambda: is_enough(self.answers) or not self._unanswered, timeout_seconds
            )
            return dict(self.answers)


def request(method: str, path: str, **options: Any) -> Ask:
    """Return a question that is one request with the default timeout."""
    options["timeout_seconds"] = ASK_TIMEOUT_SECONDS
    return lambda client: client.request(method, path, **options).body


def ask(
    members: Sequence[NodeInfo],
    question: Ask,
    *,
    is_enough: Enough,
    timeout_seconds: float = ASK_TIMEOUT_SECONDS,
    skips_failed: bool = True,
) -> Mapping[str, bytes]:
    """Ask members; return the answers by node id as soon as there are enough, or no more to come.

    Args:
        question: Sends one request and returns its answer; raises `PeerError`.
        is_enough: Returns whether these answers are enough. If none are needed, nobody is asked.
        timeout_seconds: Longest wait, > 0.
        skips_failed: Leave out members that have just failed.
    """
    if is_enough({}):
        return {}
    asked = [node for node in members if not (skips_failed and links.is_skipped(node.node_id))]
    poll = _Poll(len(asked))
    for node in asked:
        _pool.submit(_ask_one, poll, node, question, clock.monotonic() + timeout_seconds)
    return poll.wait(is_enough, timeout_seconds)


def notify(members: Sequence[NodeInfo], message: Ask) -> None:
    """Send a message to members without waiting for them; failures are ignored."""
    poll = _Poll(len(members))
    for node in members:
        if not links.is_skipped(node.node_id):
            deadline = clock.monotonic() + ASK_TIMEOUT_SECONDS
            _pool.submit(_ask_one, poll, node, message, deadline)


def _ask_one(poll: _Poll, node: NodeInfo, question: Ask, deadline: float) -> None:
    answer = None
    try:
        if clock.monotonic() < deadline:
            answer = question(transport.client(node))
    except transport.PeerError as error:
        logger.info("%s did not answer: %s", node.node_id, error)
    except Exception:
        logger.exception("asking %s failed", node.node_id)
    finally:
        poll.settle(node.node_id, answer)
        connection.close()
