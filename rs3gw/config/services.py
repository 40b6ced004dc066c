"""Exports, plans and applies the configuration of this region.

Changes are applied one by one, through the same services as the admin and REST use. If one fails,
the earlier ones stay, and the next run continues from there.
"""

from collections.abc import Callable, Mapping
from typing import Any

from django.conf import settings
from django.core.exceptions import ObjectDoesNotExist

from replication.log.errors import ControlError
from rs3gw.common.errors import Rs3gwError
from rs3gw.config.core.document import BadConfiguration, Fields, read_document, write_document
from rs3gw.config.core.plan import Action, Change, Plan, make_plan
from rs3gw.config.sections import SECRET, SECTIONS, Order

KINDS = tuple(section.kind for section in SECTIONS)
REGION = "region"
_SECTIONS = {section.kind.section: section for section in SECTIONS}


class ApplyStopped(Rs3gwError):
    """A change could not be made; those before it were."""

    code = "ApplyStopped"

    def __init__(self, change: Change, reason: Rs3gwError, *, done: int, total: int) -> None:
        why = reason.message.rstrip(".")
        super().__init__(f"{change}: {why}. {done} of {total} changes were made and stay.")
        self.retryable = reason.retryable


def export() -> dict[str, Any]:
    """Return the configuration, without secrets and without what is at its default."""
    return {REGION: settings.RS3GW_REGION, **write_document(_current(), KINDS)}


def plan(given: object, *, is_pruning: bool = False) -> Plan:
    """Return what must change so that this region is as a configuration says.

    Args:
        given: The configuration, as `export` returns one; it need not have all sections.
        is_pruning: Whether objects of its sections that it does not name are removed.

    Raises:
        BadConfiguration: It is for another region, or is invalid; the message has all reasons.
    """
    said = dict(given) if isinstance(given, Mapping) else given
    region = said.pop(REGION, settings.RS3GW_REGION) if isinstance(said, dict) else ""
    if isinstance(said, dict) and region != settings.RS3GW_REGION:
        raise BadConfiguration(
            [
                f"This is the configuration of {region}, and this node is in "
                f"{settings.RS3GW_REGION}. Remove the line `region` to use it here."
            ]
        )
    wanted = read_document(said, KINDS)
    others = {section.kind.section: section.others() for section in SECTIONS}
    found = make_plan(_current(), wanted, KINDS, is_pruning=is_pruning, others=others)
    nameless = [change for change in found.changes if _needs_secret(change)]
    if nameless:
        raise BadConfiguration(
            f"{change}: it is new and needs {SECRET}, the name of a variable with its secret."
            for change in nameless
        )
    return found


def rights_for(wanted: Plan) -> dict[str, str]:
    """Return the rights that the changes of a plan need, by the sections that they are in."""
    sections = [_SECTIONS[change.kind.section] for change in wanted.changes]
    return {section.kind.section: section.right for section in sections}


def apply(
    wanted: Plan,
    *,
    secret_of: Callable[[str], str | None],
    author: str,
    report: Callable[[Change], None] = lambda change: None,
) -> None:
    """Make the changes of a plan.

    Args:
        wanted: What `plan` returned just now.
        secret_of: Returns the secret of a name that the configuration gives, None without one.
        report: Called after each change.

    Raises:
        BadConfiguration: A secret is missing; nothing was changed.
        ApplyStopped: A change failed; the message says which, why, and how many were made.
    """
    names = {name for name in map(_secret_name, wanted.changes) if name}
    secrets = {name: secret_of(name) or "" for name in sorted(names)}
    missing = [name for name, secret in secrets.items() if not secret]
    if missing:
        raise BadConfiguration(
            f"The secret {name} is not given; nothing was changed." for name in missing
        )
    for done, change in enumerate(wanted.changes):
        order = Order(change=change, secret=secrets.get(_secret_name(change), ""), author=author)
        try:
            _carry_out(order)
        except Rs3gwError as error:
            total = len(wanted.changes)
            raise ApplyStopped(change, error, done=done, total=total) from error
        report(change)


def _carry_out(order: Order) -> None:
    section = _SECTIONS[order.change.kind.section]
    step = section.remove if order.change.action == Action.DELETE else section.save
    try:
        step(order)
    except ObjectDoesNotExist:
        raise ControlError("Somebody removed it meanwhile.") from None


def _current() -> dict[str, Mapping[str, Fields]]:
    return {section.kind.section: section.read() for section in SECTIONS}


def _secret_name(change: Change) -> str:
    """Return the name of the secret that a change needs, "" where it needs none."""
    return str(change.after.get(SECRET, "")) if change.action == Action.CREATE else ""


def _needs_secret(change: Change) -> bool:
    has_one = SECRET in change.kind.defaults and change.action == Action.CREATE
    section = _SECTIONS[change.kind.section]
    return has_one and section.needs_secret(change.after) and not _secret_name(change)
