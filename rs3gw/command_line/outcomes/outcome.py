"""Declares the answer of a changing command, and fills in the names and numbers."""

import re
import shlex
from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from typing import Any

from rs3gw.command_line.for_people import cell
from rs3gw.command_line.printing import format_cell

# The arguments and options of a command, and over them the fields of its response. An argument
# that such a field hides is also there as `given_NAME`.
Facts = Mapping[str, Any]
_FIELD = re.compile(r"{(\w+)}")


@dataclass(frozen=True, slots=True)
class Outcome:
    """What a command has done, and what a person does next. Names in braces stand for facts.

    Attributes:
        sentence: What is true now. Work that has only begun is not called done.
        next_step: The words after "Next:".
        to_copy: Lines that follow the next step, such as a command with a token.
        details: Lines that follow the sentence, such as a key that is shown only once.
        warnings: What the node has warned of; empty texts are left out.
        more_facts: Values for the braces that the command line and the response lack.
    """

    sentence: str
    next_step: str
    to_copy: Sequence[str] = ()
    details: Sequence[str] = ()
    warnings: Sequence[str] = ()
    more_facts: Facts = field(default_factory=dict)

    def lines(self, facts: Facts) -> Iterator[str]:
        known = {**facts, **self.more_facts}
        yield _filled(self.sentence, known)
        yield from self.details
        yield from (f"Warning: {format_cell(text)}" for text in self.warnings if text)
        yield f"Next: {_filled(self.next_step, known)}"
        yield from map(format_cell, self.to_copy)


# A function returns None if the command has changed nothing; its usual view is shown then.
Outcomes = Mapping[str, Outcome | Callable[[Facts], Outcome | None]]


def _filled(template: str, facts: Facts) -> str:
    """Put the facts into a text. Inside a command between backticks, they are quoted for shells."""

    def value_of(placeholder: re.Match[str]) -> str:
        text = cell(placeholder[1], facts[placeholder[1]])
        is_in_command = template.count("`", 0, placeholder.start()) % 2 == 1
        return shlex.quote(text) if is_in_command else text

    return _FIELD.sub(value_of, template)
