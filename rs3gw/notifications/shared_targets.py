"""Decides which notification targets paired regions share, and validates those that arrive.

A shared target has a `home`, the region that created it, so that two of one name never overwrite
each other.
"""

from django.conf import settings

from replication.core.failure_causes import Cause
from replication.log import registers
from replication.log.writes.register_writes import write_register
from replication.regions.agreed import pairing_keys
from replication.regions.core.shares import Share
from replication.regions.gate.core.refusal import Refusal
from rs3gw.common.crypto import secretbox
from rs3gw.notifications.core import target_settings
from rs3gw.notifications.core.target_settings import DEFAULTS, TARGETS_MAX, BadTarget
from rs3gw.notifications.models import SECRET_PURPOSE, NotificationTarget
from rs3gw.notifications.target_register import TARGETS


def owning_region(name: str) -> str:
    """Return the home of a target that is being saved; "" if it stays in this region."""
    former = TARGETS.read(name)
    if former is not None and former.get("home"):
        return former["home"]
    is_own = pairing_keys.keeps_own_settings(is_new=former is None)
    return "" if is_own or not pairing_keys.partners(Share.TARGETS) else settings.RS3GW_REGION


def assign_owning_region(author: str) -> None:
    """Give a home to the targets that existed before sharing began."""
    for name, value in TARGETS.read_all().items():
        if not value.get("home") and (home := owning_region(name)):
            value["home"] = home
            write_register(TARGETS, name, value, author=author)


def validate_remote_target(name: str, value: registers.Value) -> registers.Value | Refusal:
    """Validate another region's target; raises `ValueError`."""
    if value is None:
        return None
    fields = {field: value.get(field, default) for field, default in DEFAULTS.items()}
    expected = {**DEFAULTS, "home": ""}
    if wrong := [f for f, like in expected.items() if type(value.get(f, like)) is not type(like)]:
        raise ValueError(f"{', '.join(wrong)} of the target cannot be read")
    try:
        target_settings.validate_settings(name, fields)
        if "token_secret" in value:
            token = secretbox.unseal_from_cluster(
                str(value["token_secret"]), purpose=SECRET_PURPOSE
            )
            target_settings.check_token(
                token.decode(), target_settings.kind_from_url(str(fields["endpoint"]))
            )
    except BadTarget as error:
        raise ValueError(error.message) from None
    if NotificationTarget.objects.exclude(name=name).count() >= TARGETS_MAX:
        why = f"{settings.RS3GW_REGION} has {TARGETS_MAX} targets already; delete one there"
        return Refusal("parked", Cause.NOT_SHARED, why)
    return value
