"""A select field whose values are `row_ids`, so that any node can take the form."""

from typing import TYPE_CHECKING, Any

from django import forms
from django.db.models import Model

from rs3gw.common.web import row_ids

if TYPE_CHECKING:
    _ModelChoiceField = forms.ModelChoiceField[Any]
else:
    _ModelChoiceField = forms.ModelChoiceField


class RowChoiceField(_ModelChoiceField):
    def prepare_value(self, value: Any) -> Any:
        """Return the id of a row. A form's initial value is the row's primary key."""
        if str(value).isdigit() and not isinstance(value, Model):
            value = self._find(value, is_change=False) or value
        return row_ids.id_of(value) if isinstance(value, Model) else value

    def to_python(self, value: Any) -> Model | None:
        if value in self.empty_values:
            return None
        row = value if isinstance(value, Model) else self._find(value, is_change=True)
        if row is None:
            raise forms.ValidationError(self.error_messages["invalid_choice"], "invalid_choice")
        return row

    def has_changed(self, initial: Any, data: Any) -> bool:
        return super().has_changed(initial, self.prepare_value(data))

    def _find(self, value: object, *, is_change: bool) -> Model | None:
        assert self.queryset is not None
        return row_ids.find(self.queryset, str(value), is_change=is_change)
