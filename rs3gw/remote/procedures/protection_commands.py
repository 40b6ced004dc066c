"""The command that lists the objects that have fewer copies than wanted."""

from collections.abc import Iterator
from itertools import islice
from typing import Any

import click

from rs3gw.remote import invocation, printing
from rs3gw.remote.client import RemoteError
from rs3gw.remote.declaring import procedure
from rs3gw.remote.terminal_views import VIEWS

_COLUMNS = ("bucket", "key", "version_id", "size_bytes", "copies", "nodes", "unavailable_nodes")


@procedure(
    "protection list",
    click.Option(["--limit"], type=click.IntRange(1, 10**9), help="Stop after so many objects."),
)
def list_degraded_objects(limit: int | None) -> None:
    """List the objects that have fewer copies than wanted."""
    found = list(islice(_degraded_objects(), limit))
    invocation.show(found, lambda _: printing.table(found, _COLUMNS), VIEWS["protection list"])


def _degraded_objects() -> Iterator[Any]:
    api, after = invocation.api(), ""
    while after is not None:
        query = {"after": after, "limit": invocation.ROWS}
        page = api.send("GET", "/api/protection/objects", query=query)
        if not page["is_counted"]:
            raise RemoteError("The copies are not counted yet. `rs3gw protection` says why.")
        yield from page["results"]
        after = page["next_after"]


COMMANDS = (list_degraded_objects,)
