"""Tells all nodes the time step of each person's last one-time code, so that it works once."""

from functools import partial
from typing import Any, TypedDict

from allauth.mfa import app_settings
from django.conf import settings
from django.contrib.auth.models import User
from django.db import transaction

from cluster import selectors as cluster
from replication.core.register_sharing import Sharing
from replication.log import registers
from replication.log.writes import write_modes
from replication.log.writes.register_writes import write_register
from replication.regions.core.shares import USED_CODE_SCOPE, Share
from replication.regions.gate.core.refusal import Refusal
from replication.regions.gate.shared_settings import NAME_TAKEN
from rs3gw.common import clock
from rs3gw.common.logs import audit_trail
from rs3gw.people import services
from rs3gw.people.models import Person
from rs3gw.shared_people import token_registers


class UsedCode(TypedDict):
    step: int
    is_shared: bool


def claim_time_step(user: User, step: int) -> bool:
    """Record the use of a code; return False if it, or a later one, was used before."""
    person = services.person_for_user(user)
    if not person.shared_name:
        return True
    used = USED_CODES.read(person.origin)
    # A step far ahead comes from a wrong clock, and must not lock the person out.
    if used and step <= used["step"] <= _latest_step():
        return False
    if token_registers.should_replicate_tokens() and not cluster.write_refusal_reason():
        value: UsedCode = {"step": step, "is_shared": bool(person.is_shared_with_regions)}
        with audit_trail.collect_changes():
            event = write_register(USED_CODES, person.origin, value)
        transaction.on_commit(partial(write_modes.wait_for_members, event))
    return True


def validate_remote_used_code(origin: str, value: Any) -> registers.Value | Refusal:
    """Validate the use of a code in another region; raises `ValueError`."""
    step = value["step"]
    if type(step) is not int or not 0 <= step <= _latest_step():
        raise ValueError("the time of the code is not plausible")
    if Person.objects.filter(origin=origin, is_shared_with_regions=False).exists():
        return NAME_TAKEN
    return {"step": step, "is_shared": True}


def _latest_step() -> int:
    latest = clock.now() + settings.RS3GW_CLOCK_SKEW_MAX_SECONDS
    return int(latest // app_settings.TOTP_PERIOD + app_settings.TOTP_TOLERANCE)


USED_CODES = registers.Kind(
    USED_CODE_SCOPE,
    UsedCode,
    keeps=lambda current, other: bool(current and other and current["step"] > other["step"]),
    sharing=Sharing(share=Share.PEOPLE, mark="is_shared", admit=validate_remote_used_code),
)
