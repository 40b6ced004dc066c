"""The rules that members of teams see. Their changes go through PutBucketReplication."""

from collections.abc import Mapping
from typing import Any

from django.db.models import QuerySet

from replication.models import BucketReplicationConfig
from rs3gw.common.slots import Slot
from rs3gw.people import members
from rs3gw.storage import selectors

# Takes a member, the fields that they gave, and the rule if it exists. Returns the rule's name.
save: Slot[[Any, Mapping[str, Any], BucketReplicationConfig | None], str] = Slot()
delete: Slot[[Any, BucketReplicationConfig], None] = Slot()


def visible_rules(user: Any) -> QuerySet[BucketReplicationConfig]:
    accounts = members.visible_accounts(user)
    if accounts is None:
        return BucketReplicationConfig.objects.select_related("region")
    names = selectors.served_buckets(accounts).values("name")
    return BucketReplicationConfig.in_effect.filter(bucket__in=names).select_related("region")
