"""Announces this node's size and disks, and with `auto` its weight, when they have changed."""

import math

from cluster import conf, selectors
from cluster.core.node import LABEL_DISKS, LABEL_DRIVES, LABEL_WEIGHT, Lifecycle
from cluster.services import member_table
from cluster.services.broadcast import broadcast_record

SIZE_CHANGE_FRACTION_MIN = 0.01


def announce_if_changed() -> None:
    """Tell the other members if this node's size, weight, disks or drives have changed."""
    own = selectors.self_info()
    if not conf.is_enabled() or own.lifecycle != Lifecycle.ACTIVE:
        return
    is_same_size = math.isclose(own.size_bytes, conf.size_bytes(), rel_tol=SIZE_CHANGE_FRACTION_MIN)
    announced = own.metadata.get(LABEL_WEIGHT, "1"), own.metadata.get(LABEL_DISKS, "")
    is_same_drives = own.metadata.get(LABEL_DRIVES) == conf.drives_label()
    is_same = is_same_size and is_same_drives
    if not is_same or announced != (conf.weight_label(), conf.disks_label()):
        member_table.update_own_state(
            own.lifecycle, is_member=own.is_member, reason="has another capacity"
        )
        broadcast_record()
