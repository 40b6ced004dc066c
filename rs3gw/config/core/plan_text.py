"""Formats a plan as text."""

import json
from collections.abc import Iterable

from rs3gw.config.core.plan import Action, Change, Plan

MARKS = {Action.CREATE: "+", Action.CHANGE: "~", Action.DELETE: "-"}
UNLISTED_MAX = 10


def format_plan(plan: Plan) -> Iterable[str]:
    for change in plan.changes:
        yield f"{MARKS[change.action]} {change}"
        yield from _format_fields(change)
    if plan.changes:
        yield ""
    yield _summary(plan)
    if plan.unnamed:
        shown = ", ".join(plan.unnamed[:UNLISTED_MAX])
        more = len(plan.unnamed) - UNLISTED_MAX
        rest = f" and {more} more" if more > 0 else ""
        yield f"Not in the file, and kept without --prune: {shown}{rest}."
    yield from (f"Warning: {warning}" for warning in plan.warnings)


def _summary(plan: Plan) -> str:
    if not plan.changes:
        return "Nothing to change: everything is as the configuration says."
    actions = [change.action for change in plan.changes]
    counts = ", ".join(f"{actions.count(action)} to {action.value}" for action in Action)
    return f"{counts}."


def _format_fields(change: Change) -> Iterable[str]:
    for name, value in change.new_values().items():
        old = f"{_format_value(change.before[name])} -> " if change.action == Action.CHANGE else ""
        yield f"    {name}: {old}{_format_value(value)}"


def _format_value(value: object) -> str:
    if isinstance(value, str) and value and value.isprintable():
        return value
    text = json.dumps(value, ensure_ascii=False)
    return text if text.isprintable() else json.dumps(value)
