"""How many disks or nodes may fail. The section has one object, `region`."""

from collections.abc import Iterator
from dataclasses import asdict

from replication.repair.protection import goal_changes, protection_goal
from replication.repair.protection.goal_changes import FAILURES_MAX
from replication.repair.protection.protection_goal import NAME
from rs3gw.bodies.core.schemes import Goal
from rs3gw.common.units import format_bytes
from rs3gw.config.core.document import BadConfiguration, BadField, Fields, SectionSchema
from rs3gw.config.core.plan import Change
from rs3gw.config.sections.section import Section
from rs3gw.people.core.roles import ADMIN_ONLY

# What null in a file becomes: `disks` then stays, and `nodes` follows the replication factor.
_UNSET = -1
_DEFAULTS = {"disks": _UNSET, "nodes": _UNSET, "copies_only": False}


def _validate_fields(name: str, fields: Fields) -> Fields:
    if name != NAME:
        raise BadField(f"the name must be {NAME}")
    if fields == _DEFAULTS:
        raise BadField("give disks or nodes, or leave it out")
    for key in ("disks", "nodes"):
        if not _UNSET <= fields[key] <= FAILURES_MAX:
            raise BadField(f"{key} must be from 0 to {FAILURES_MAX}", key)
    return {key: value for key, value in fields.items() if (key, value) != ("disks", _UNSET)}


def _read() -> dict[str, Fields]:
    if (goal := protection_goal.current()) is None:
        return {}
    return {NAME: asdict(goal) | {"nodes": _UNSET if goal.nodes is None else goal.nodes}}


def _goal_of(change: Change) -> Goal:
    given = {key: value for key, value in change.after.items() if value != _UNSET}
    return goal_changes.goal_for(nodes=given.pop("nodes", None), **given)


def _review(change: Change, is_pruning: bool) -> Iterator[str]:  # noqa: FBT001  (a callback)
    found = goal_changes.preview(_goal_of(change))
    if found.obstacle:
        raise BadConfiguration([change.problem(found.obstacle)])
    if found.is_lowering:
        warning = goal_changes.lowering_warning(found)
        if not is_pruning:
            raise BadConfiguration([change.problem(f"{warning} Like a delete, it needs --prune.")])
        yield warning
    used, final = format_bytes(found.after.used_bytes), format_bytes(found.after.final_bytes)
    if used != final:
        yield f"The objects will take {final} instead of {used}."
    yield from found.notes


def _permission_for(change: Change) -> str:
    return ADMIN_ONLY if goal_changes.preview(_goal_of(change)).is_lowering else ""


def _save(change: Change, author: str) -> None:
    goal_changes.change(_goal_of(change), author=author, allow_lowering=True)


PROTECTION = Section(
    kind=SectionSchema(
        section="protection",
        noun="protection",
        defaults=_DEFAULTS,
        kept=frozenset({"disks", "nodes"}),
        permanent=frozenset({NAME}),
        only_name=NAME,
        check=_validate_fields,
    ),
    permission=goal_changes.PERMISSION,
    change_permission=_permission_for,
    review=_review,
    read=_read,
    save=_save,
    remove=lambda name, author: None,
)
