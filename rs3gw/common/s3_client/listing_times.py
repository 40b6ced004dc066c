"""Converts the times in another server's listing to this node's clock."""

from collections.abc import Iterator, Mapping
from email.utils import parsedate_to_datetime
from typing import Any

from rs3gw.common import clock


def dated_objects(page: Mapping[str, Any]) -> Iterator[tuple[str, int, float]]:
    """Return key, size and time of writing in Unix seconds, for a page that has just arrived.

    Servers tell whole seconds, so a time may be wrong by about one.
    """
    now, date = clock.now(), page["ResponseMetadata"]["HTTPHeaders"].get("date")
    behind_seconds = now - parsedate_to_datetime(date).timestamp() if date else 0.0
    return (
        (item["Key"], item["Size"], min(now, item["LastModified"].timestamp() + behind_seconds))
        for item in page.get("Contents", [])
    )
