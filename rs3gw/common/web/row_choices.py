"""A select field for rows whose values mean the same on every node.

Each node of a region has its own database with its own primary keys, and behind a load balancer a
form may be submitted to another node than the one that rendered it. So the options carry the ids
from `row_ids`, which are made of fields that are equal on all nodes.

That applies to *shared* rows, whose models the nodes replicate. Their ids never consist only of
digits, so digits are always a primary key. The id of any other row is just its primary key.
"""

from typing import TYPE_CHECKING, Any

from django import forms
from django.db.models import Model

from rs3gw.common.web import row_ids

# Django's class is generic only in the type stubs.
if TYPE_CHECKING:
    _ModelChoiceField = forms.ModelChoiceField[Any]
else:
    _ModelChoiceField = forms.ModelChoiceField


class RowChoiceField(_ModelChoiceField):
    """A `ModelChoiceField` that names its rows by their row ids instead of primary keys."""

    def prepare_value(self, value: Any) -> Any:
        """Return the row id to render for a row, or for the primary key of an initial value.

        Any other value, such as a row id or the primary key of no choice, is returned unchanged.
        """
        is_primary_key = str(value).isdigit() and not isinstance(value, Model)
        if is_primary_key:
            value = self._find(value, is_change=False) or value
        return row_ids.id_of(value) if isinstance(value, Model) else value

    def to_python(self, value: Any) -> Model | None:
        """Return the row that a submitted id names, or None if nothing was chosen.

        Raises:
            ValidationError: The id names none of the field's choices.
        """
        if value in self.empty_values:
            return None
        row = value if isinstance(value, Model) else self._find(value, is_change=True)
        if row is None:
            raise forms.ValidationError(self.error_messages["invalid_choice"], "invalid_choice")
        return row

    def has_changed(self, initial: Any, data: Any) -> bool:
        """Return whether the submitted value names another row than the initial value."""
        # Django applies `prepare_value` only to `initial`. Apply it to `data` too, so that two row
        # ids are compared.
        return super().has_changed(initial, self.prepare_value(data))

    def _find(self, value: object, *, is_change: bool) -> Model | None:
        """Return the row among the field's choices that an id or a primary key names, or None.

        Args:
            is_change: Whether the value was submitted. The primary key of a shared row is then
                refused if the region has other nodes, because it may come from another node.
        """
        assert self.queryset is not None
        return row_ids.find(self.queryset, str(value), is_change=is_change)
