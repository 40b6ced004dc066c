"""How the last message to each channel ended, for all nodes of the region.

A result holds until the channel's address, secret, format or mail server changes.
"""

import hashlib
import json
import logging
from contextlib import suppress
from dataclasses import asdict

from replication.log.writes.register_writes import write_register
from rs3gw.alerts import mail
from rs3gw.alerts.alert_registers import DELIVERIES, PURPOSE, DeliveryValue, unseal
from rs3gw.alerts.core.channel_choice import Channel
from rs3gw.common import node_confirmation
from rs3gw.common.crypto import secretbox
from rs3gw.common.errors import Rs3gwError

logger = logging.getLogger(__name__)


def error_of(channel: Channel) -> str | None:
    """Return why the last message failed: "" if it was accepted, None if there was none."""
    last = DELIVERIES.read(channel.name)
    with suppress(Rs3gwError):
        if last and unseal(last["sealed"]) == _fingerprint(channel):
            return last["error"]
    return None


def record(channel: Channel, error: str = "") -> None:
    if channel.problem or error_of(channel) == error:
        return
    # A restored node sends nothing, which is no fault of the channel.
    if not node_confirmation.is_confirmed():
        return
    try:
        # Sealed, because a bare hash would let its readers guess the mail password.
        sealed = secretbox.seal_for_cluster(_fingerprint(channel).encode(), purpose=PURPOSE)
        write_register(DELIVERIES, channel.name, DeliveryValue(sealed=sealed, error=error))
    except Rs3gwError as refusal:
        logger.warning("the state of %s cannot be replicated: %s", channel.name, refusal.message)


def forget(name: str) -> None:
    if DELIVERIES.read(name):
        write_register(DELIVERIES, name, None)


def _fingerprint(channel: Channel) -> str:
    target = [channel.place, dict(channel.secrets) or {"server": asdict(mail.current_server())}]
    return hashlib.sha256(json.dumps(target, sort_keys=True).encode()).hexdigest()
