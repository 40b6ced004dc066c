"""Words for what a protection goal gives, and for what it lacks."""

from rs3gw.bodies.core import piece_room
from rs3gw.bodies.core.body_placement import Plan, violations
from rs3gw.bodies.core.piece_plans import PiecePlan

LOWER = "lower the protection with `rs3gw protection set`"
CURE = f"Add or replace what is missing, or {LOWER}."
_NUMBERS = {0: "no", 1: "one", 2: "two", 3: "three", 4: "four"}


def _count(number: int, noun: str) -> str:
    return f"{_NUMBERS.get(number, number)} {noun}{'s' if number > 1 else ''}"


def failures(plan: PiecePlan) -> str:
    disks, nodes = _count(plan.copies - 1, "failed disk"), plan.node_copies - 1
    return f"{disks} or {_count(nodes, 'failed node')}" if nodes else disks


def copies(plan: PiecePlan) -> str:
    return "one copy" if plan.copies == 1 else f"{plan.copies} copies"


def form(plan: PiecePlan) -> str:
    """Say how large objects are kept."""
    return f"{plan.scheme} pieces" if plan.scheme else copies(plan)


def lack(plan: PiecePlan, disks: int, nodes: int) -> str:
    """Say that so many disks and nodes are missing; "" for none."""
    parts = [_count(nodes, "more node")] if nodes else []
    parts += [_count(disks, "more working disk")] if disks > nodes else []
    needed = " with ".join(parts)
    return needed and f"To survive {failures(plan)}, the region needs {needed}."


def unmet(plan: Plan) -> tuple[str, ...]:
    """Say why the machines that work cannot give the goal in any form."""
    assert plan.protection is not None
    text = lack(plan.protection, *piece_room.lack(plan.protection, is_coded=False))
    return (text,) if text else violations(plan, plan.protection.node_copies)


def change(before: PiecePlan, after: PiecePlan) -> str:
    """Say what other machines mean for the objects; "" if they stay as they are."""
    sentences = []
    if failures(before) != failures(after):
        sentences.append(f"Objects then survive {failures(after)}, not {failures(before)}.")
    if form(before) != form(after):
        sentences.append(f"Large objects change from {form(before)} to {form(after)}.")
    return " ".join(sentences)
