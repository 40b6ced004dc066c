"""Formats the output of `rs3gw takeover keys` for a person at a terminal.

When a node takes over the drives of a MinIO server, it imports MinIO's access keys and public
buckets. MinIO may have locked some of them out by means that rs3gw lacks, such as an authorization
plugin. Nobody may get more rights than MinIO gave, so an administrator has to decide about these
items, and the node shows a warning until then. An undecided item is in one of two states:

- "held": An access key that was imported turned off.
- "to review": An access key or a public bucket that works on this node.
"""

from collections.abc import Iterator, Mapping
from typing import Any

from rs3gw.command_line.for_people import table


def lines(review: Mapping[str, Any]) -> Iterator[str]:
    """Yield a table of the doubtful keys and buckets, and the commands for the open decisions.

    Args:
        review: The response of `GET /api/takeover/keys/`. `items` has the table's rows, and `held`
            and `to_review` count the items in those states. `unknown` says why MinIO's settings
            could not be checked completely, and is "" if they could. `unknown_accepted_by` names
            the person who has accepted an incomplete check, or is "".
    """
    items = review["items"]
    if items:
        yield from table(items, ("name", "kind", "owner", "state", "last_used_at", "reason"))
    elif not review["unknown"]:
        yield "No key from MinIO's drives needs a decision."
    if review["unknown"]:
        yield f"It is unknown whether MinIO had locked out keys that work here. {review['unknown']}"
    if review["to_review"]:
        yield "To turn off the items that are to review, run: rs3gw takeover turn-off-keys"
    if review["held"]:
        yield "To turn on the keys that are held, run: rs3gw takeover turn-on-keys"
    has_unaccepted_doubt = review["unknown"] and not review["unknown_accepted_by"]
    if review["to_review"] or review["held"] or has_unaccepted_doubt:
        yield "To leave all as they are and end the warning, run: rs3gw takeover keep-keys"
