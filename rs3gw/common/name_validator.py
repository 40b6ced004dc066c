"""Validates a name in a field of a model, a form or a serializer."""

from typing import Any

from django.core.exceptions import ValidationError
from django.core.validators import RegexValidator
from django.utils.deconstruct import deconstructible

from rs3gw.common.pasted_text import name_invisible


# It accepts the same names as Django's validator, so migrations need not know the difference.
@deconstructible(path="django.core.validators.RegexValidator")
class NameValidator(RegexValidator):
    """Refuses a name that does not match a pattern, and names an invisible character in it."""

    def __call__(self, value: Any) -> None:
        try:
            super().__call__(value)
        except ValidationError as error:
            message = name_invisible(error.messages[0], str(value))
            raise ValidationError(message, code=self.code) from None
