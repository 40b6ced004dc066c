"""Looks up and renders the message that a command prints for a person after a change.

This message, the command's *outcome*, says what is true now and what to do next. It is declared as
a template, such as this one for `rs3gw buckets create`:

    Created the bucket {name} for {owner}.
    Next: make an access key for a client with `rs3gw keys create {owner}`.

The values for the placeholders are called *facts*. They are a dict, made of the command's arguments
and the fields of the node's REST response.

The modules `of_*.py` declare the outcomes by subject, and this module joins them into one table.
`invocation.show` calls `lines` when the output goes to a person at a terminal.
"""

from collections.abc import Mapping
from typing import Any

from rs3gw.command_line.outcomes import of_access, of_buckets, of_nodes, of_regions
from rs3gw.command_line.outcomes.outcome import Facts, Outcomes

# The outcome of each command, by the command's name.
OUTCOMES: Outcomes = {
    **of_access.OUTCOMES,
    **of_buckets.OUTCOMES,
    **of_nodes.OUTCOMES,
    **of_regions.OUTCOMES,
}


def lines(command: str, given: Facts, response: Any) -> list[str]:
    """Return the lines of a command's outcome, with all placeholders filled in.

    The list is empty if the command has no outcome, was a dry run, or has changed nothing. The
    caller then prints the command's ordinary output.

    Args:
        command: The command's name without `rs3gw`, such as "buckets create".
        given: The command's arguments and options. A template can use an argument `name` as
            `{name}`, or as `{given_name}` if the response has a field `name` too.
        response: The decoded REST response. Each field of a JSON object becomes a fact. Any other
            response, such as a list, becomes the single fact `results`.
    """
    declared = OUTCOMES.get(command)
    if declared is None or given.get("dry_run"):
        return []
    response_fields = response if isinstance(response, Mapping) else {"results": response}
    prefixed_arguments = {f"given_{name}": value for name, value in given.items()}
    # For equal names, the response wins.
    facts = {**given, **prefixed_arguments, **response_fields}
    # The table has either an outcome, or a function that chooses an outcome from the facts. Such a
    # function returns None if the command has changed nothing.
    outcome = declared(facts) if callable(declared) else declared
    return list(outcome.lines(facts)) if outcome else []
