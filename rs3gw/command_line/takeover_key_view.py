"""Formats the output of `rs3gw takeover keys` for a person at a terminal.

When a node takes over the drives of a MinIO server, it imports MinIO's access keys. Nobody may get
more rights than MinIO gave, so doubtful cases wait for an administrator's decision. A key is "held"
if it was imported turned off because MinIO may have refused it. A key or a public bucket is "to
review" if it works here although MinIO may have refused it.
"""

from collections.abc import Iterator, Mapping
from typing import Any

from rs3gw.command_line.for_people import table


def lines(review: Mapping[str, Any]) -> Iterator[str]:
    """Yield the table of these keys and buckets, and the commands for the open decisions.

    `review` is the response of `GET /api/takeover/keys/`. Its field `unknown` says why MinIO's
    settings could not be checked, if so, and `unknown_accepted_by` names the person who has
    accepted that.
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
    is_unknown = review["unknown"] and not review["unknown_accepted_by"]
    if review["to_review"] or review["held"] or is_unknown:
        yield "To leave all as they are and end the warning, run: rs3gw takeover keep-keys"
