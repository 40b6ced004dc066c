"""A form field for choosing a database row, which works on whichever node receives the form.

The nodes of a region (a cluster) replicate rows such as buckets and users, called *shared* rows.
But each node has its own database, and gives these rows its own primary keys. Behind a load
balancer, a form may be submitted to another node than the one that rendered it, where a primary key
would name the wrong row. So the admin's foreign keys to shared rows use `RowChoiceField`.

The field's options carry *row ids*, which `row_ids.id_of` makes. The id of a shared row consists of
fields that are equal on all nodes, and is never just digits. The id of any other row is its primary
key. So a value that has only digits is always a primary key.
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
        """Convert a row or a primary key into the row id that the HTML form shows.

        Django passes a row for each option, and a primary key for the initial value. A row id, or a
        primary key that matches none of the choices, is returned unchanged.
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
            is_change: True for a submitted value that is to be saved, False for a value that is
                only shown or compared. If True and the region has other nodes, a primary key finds
                no shared row, because the key may come from another node.
        """
        assert self.queryset is not None
        return row_ids.find(self.queryset, str(value), is_change=is_change)
