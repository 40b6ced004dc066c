"""Reads the registers of held changes; `standby.held_changes` explains and writes them."""

from collections.abc import Mapping
from typing import Any

from replication.log import registers
from replication.models import Register
from rs3gw.common import cache
from rs3gw.common.prepared_query import prepared
from rs3gw.storage.models import Bucket

SCOPE = "held-change"
DELETION = "deletion"
any_held_change = prepared(Register.objects.filter(scope=SCOPE).values_list("pk")[:1])


def register_name(bucket: Bucket, kind: str) -> str:
    return f"{bucket.name}/{kind}"


def last_of_name(bucket: Bucket, kind: str) -> Mapping[str, Any] | None:
    """Return the last held change of a kind for a bucket's name, from a cache."""
    return _stored_values("").get(register_name(bucket, kind))


@cache.cached
def _stored_values(_: str) -> Mapping[str, Mapping[str, Any]]:
    return registers.read_all([SCOPE]) if any_held_change() else {}
