"""Stores a refusal on all nodes of this region, or on this one alone during an upgrade."""

from collections.abc import Callable
from typing import Any

from cluster import selectors as cluster
from cluster.core.node import GATE_FEATURE
from replication.log import registers
from replication.log.writes.register_writes import put_register
from rs3gw.storage import commit

TEXT_CHARS_MAX = 1024


def nodes_needing_upgrade() -> list[str]:
    """Return the nodes of this region whose release does not know refusals."""
    return cluster.nodes_without(GATE_FEATURE)


def store_register(
    scope: str,
    name: str,
    value: registers.Value,
    apply: Callable[[str, Any], None],
    *,
    author: str = "",
) -> None:
    """Write a register whose scope is applied by `apply`; it does not wait for other nodes."""
    if nodes_needing_upgrade():
        # An older node would refuse the register, and its lane would show a problem.
        commit.run(lambda: apply(name, value))
    else:
        put_register(scope=scope, name=name, value=value, author=author)


def sanitize_text(text: str, chars_max: int = TEXT_CHARS_MAX) -> str:
    """Sanitise a text from another region so that every database can store it."""
    return text[:chars_max].replace("\x00", "?").encode(errors="replace").decode()
