"""Finds the outcome of a command."""

from collections.abc import Mapping
from typing import Any

from rs3gw.command_line.outcomes import of_access, of_buckets, of_nodes, of_regions
from rs3gw.command_line.outcomes.outcome import Facts, Outcomes

OUTCOMES: Outcomes = {
    **of_access.OUTCOMES,
    **of_buckets.OUTCOMES,
    **of_nodes.OUTCOMES,
    **of_regions.OUTCOMES,
}


def lines(command: str, given: Facts, response: Any) -> list[str]:
    """Return what a command tells a person about its change; nothing if it has made none."""
    declared = OUTCOMES.get(command)
    if declared is None or given.get("dry_run"):
        return []
    fields = response if isinstance(response, Mapping) else {"results": response}
    facts = {**given, **{f"given_{name}": value for name, value in given.items()}, **fields}
    outcome = declared(facts) if callable(declared) else declared
    return list(outcome.lines(facts)) if outcome else []
