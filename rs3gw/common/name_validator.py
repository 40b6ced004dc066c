"""A regex validator for names, whose error message points out invisible characters.

A pasted name with a zero-width or non-breaking space looks valid, so Django's usual message would
not tell the user what is wrong. Fields of models and serializers use this validator instead.
"""

from typing import Any

from django.core.exceptions import ValidationError
from django.core.validators import RegexValidator
from django.utils.deconstruct import deconstructible

from rs3gw.common.pasted_text import name_invisible


# Migrations record this class as Django's `RegexValidator`, which accepts the same names. So using
# this class on a model's field needs no new migration.
@deconstructible(path="django.core.validators.RegexValidator")
class NameValidator(RegexValidator):
    """A `RegexValidator` that adds a refused name's first invisible character to the message.

    An example of the addition is "Character 4 is the invisible U+200B ZERO WIDTH SPACE."
    """

    def __call__(self, value: Any) -> None:
        try:
            super().__call__(value)
        except ValidationError as error:
            message = name_invisible(error.messages[0], str(value))
            raise ValidationError(message, code=self.code) from None
