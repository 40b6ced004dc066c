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
# response. A field of the response overrides an argument of the same name. So each argument is
# also available under a second name: `name` as `given_name`, for example.
Facts = Mapping[str, Any]
_PLACEHOLDER = re.compile(r"{(?P<name>\w+)}")


@dataclass(frozen=True, slots=True)
class Outcome:
    """The message about what a command has done, and what the user should do next.

    `sentence` and `next_step` are templates, in which `{name}` stands for the fact of that name.

    Attributes:
        sentence: Says what the command has done. If the work goes on in the background, the
            sentence must say that it has begun, not that it is done.
        next_step: Says what the user can do next. It is printed after "Next:".
        to_copy: Lines that follow the next step, such as a command with a token.
        details: Lines that follow the sentence, such as a secret key that is shown only once.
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
        """Yield the output: the sentence, details, warnings, next step and lines to copy.

        Warnings and lines to copy pass through `format_cell`, which escapes a text that has control
        characters. Details are printed as they are.
        """
        all_facts = dict(facts)
        all_facts.update(self.more_facts)
        yield _filled(self.sentence, all_facts)
        yield from self.details
        yield from (f"Warning: {format_cell(text)}" for text in self.warnings if text)
        yield f"Next: {_filled(self.next_step, all_facts)}"
        yield from map(format_cell, self.to_copy)


# Maps a command, such as "buckets create", to its outcome, or to a function that builds the outcome
# from the facts. The function returns None if the command has changed nothing, and the command
# then prints its ordinary output instead of an outcome.
Outcomes = Mapping[str, Outcome | Callable[[Facts], Outcome | None]]


def _filled(template: str, facts: Facts) -> str:
    """Return `template` with each `{name}` replaced by the formatted fact of that name.

    A value inside backticks is part of a command that the user may copy, so it is quoted for the
    shell.
    """

    def value_of(placeholder: re.Match[str]) -> str:
        name = placeholder["name"]
        # `cell` formats a value as one line, with the unit that the fact's name implies.
        text = cell(name, facts[name])
        backticks_before = template.count("`", 0, placeholder.start())
        is_in_command = backticks_before % 2 == 1
        return shlex.quote(text) if is_in_command else text

    return _PLACEHOLDER.sub(value_of, template)
