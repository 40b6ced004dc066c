"""The part of a rule's form in which the editor decides about the copies that exist already.

The preview counts them and renders this part. The form sends those counts back, so that a choice
holds only for the number that the editor has seen.
"""

from collections.abc import Mapping
from dataclasses import dataclass
from typing import Any, Self

from django.template.loader import render_to_string

from replication.core.rules import ExistingCopies
from replication.regions.rules.rule_preview import Preview

_DIGITS_MAX = 18


@dataclass(frozen=True, slots=True, kw_only=True)
class CopyChoices:
    """The counts that a form shows, and what is chosen in it."""

    earlier_deletes: int = 0
    outdated_copies: int = 0
    copies_deletes: bool = False
    keeps_copies: bool = False

    @classmethod
    def from_form(cls, data: Mapping[str, Any]) -> Self:
        deletes = _count(data, "shown_deletes")
        return cls(
            earlier_deletes=deletes,
            outdated_copies=_count(data, "shown_copies"),
            copies_deletes=0 < deletes == _count(data, "earlier_deletes"),
            keeps_copies=data.get("existing_copies") == ExistingCopies.KEEP,
        )

    def after(self, found: Preview) -> CopyChoices:
        """Return the choices for a new preview; deletes must be chosen anew if there are more."""
        return CopyChoices(
            earlier_deletes=found.earlier_deletes,
            outdated_copies=found.outdated_copies,
            copies_deletes=self.copies_deletes
            and 0 < found.earlier_deletes <= self.earlier_deletes,
            keeps_copies=self.keeps_copies and bool(found.outdated_copies),
        )

    def fields(self) -> dict[str, Any]:
        """Return what differs from the defaults, as `save_rule` and REST take it."""
        deletes = {"earlier_deletes": self.earlier_deletes} if self.copies_deletes else {}
        return deletes | ({"existing_copies": ExistingCopies.KEEP} if self.keeps_copies else {})

    def render_update(self, found: Preview) -> str:
        """Return HTML that replaces this part of the form; "" to leave it, and the focus, alone."""
        updated = self.after(found)
        context = {"choices": updated, "is_apart": True}
        return (
            "" if updated == self else render_to_string("replication/_copy_choices.html", context)
        )


def _count(data: Mapping[str, Any], name: str) -> int:
    text = str(data.get(name, ""))
    return int(text) if text.isdecimal() and len(text) <= _DIGITS_MAX else 0
