"""Announces a new weight when `RS3GW_NODE_WEIGHT` is `auto` and the node's capacity has changed."""

from django.conf import settings

from cluster import conf, selectors
from cluster.core.node import Lifecycle
from cluster.services import member_table
from cluster.services.broadcast import broadcast_record


def announce_if_changed() -> None:
    if settings.RS3GW_NODE_WEIGHT is not None or not conf.is_enabled():
        return
    own = selectors.self_info()
    if own.lifecycle == Lifecycle.ACTIVE and own.metadata.get("weight") != conf.weight_label():
        member_table.update_own_state(
            own.lifecycle, is_member=own.is_member, reason="has another capacity"
        )
        broadcast_record()
