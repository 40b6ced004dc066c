"""Defines `Outcome`, the message that a command prints for a person after it has changed something.

An outcome is a pair of templates, such as "Deleted the bucket {name}." and "see the others with
`rs3gw buckets`.". The modules `of_*.py` in this package declare an outcome for each command, and
`outcome_table` looks it up and supplies the values for the placeholders, which are called "facts".
"""

import re
import shlex
from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from typing import Any

from rs3gw.command_line.for_people import cell
from rs3gw.command_line.printing import format_cell

# The values for placeholders: the command's arguments and options, and the fields of its REST
# response. If both have the same name, the response wins. Each argument is also there as
# `given_NAME`.
Facts = Mapping[str, Any]
_FIELD = re.compile(r"{(\w+)}")


@dataclass(frozen=True, slots=True)
class Outcome:
    """The message about what a command has done, and what the user should do next.

    `sentence` and `next_step` are templates, in which `{name}` stands for the fact of that name.

    Attributes:
        sentence: What is true now. Work that has only begun must not be called done.
        next_step: The words after "Next:".
        to_copy: Lines that follow the next step, such as a command with a token.
        details: Lines that follow the sentence, such as a key that is shown only once.
        warnings: The warnings from the node's response. Empty texts are left out.
        more_facts: Further values for placeholders. They override facts of the same name.
    """

    sentence: str
    next_step: str
    to_copy: Sequence[str] = ()
    details: Sequence[str] = ()
    warnings: Sequence[str] = ()
    more_facts: Facts = field(default_factory=dict)

    def lines(self, facts: Facts) -> Iterator[str]:
        """Yield the output: the sentence, details, warnings, next step and lines to copy."""
        known = {**facts, **self.more_facts}
        yield _filled(self.sentence, known)
        yield from self.details
        yield from (f"Warning: {format_cell(text)}" for text in self.warnings if text)
        yield f"Next: {_filled(self.next_step, known)}"
        yield from map(format_cell, self.to_copy)


# Maps a command, such as "buckets create", to its outcome, or to a function that builds the outcome
# from the facts. The function returns None if the command has changed nothing. The command then
# prints its ordinary output.
Outcomes = Mapping[str, Outcome | Callable[[Facts], Outcome | None]]


def _filled(template: str, facts: Facts) -> str:
    """Return `template` with each `{name}` replaced by the formatted fact of that name.

    A value inside backticks is part of a command that the user may copy, so it is quoted for the
    shell.
    """

    def value_of(placeholder: re.Match[str]) -> str:
        text = cell(placeholder[1], facts[placeholder[1]])
        is_in_command = template.count("`", 0, placeholder.start()) % 2 == 1
        return shlex.quote(text) if is_in_command else text

    return _FIELD.sub(value_of, template)
