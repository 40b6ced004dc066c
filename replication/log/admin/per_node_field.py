"""The choice between a bandwidth limit that the nodes share and one for each node."""

from django import forms


class PerNodeField(forms.TypedChoiceField):
    """A form field that chooses between a shared bandwidth limit and one for each node.

    The field is a list, and gives None if a form lacks it. A missing checkbox would change the
    meaning of a stored limit.
    """

    def __init__(self) -> None:
        super().__init__(
            label="The limit is for",
            choices=[(False, "all nodes together"), (True, "each node")],
            coerce=lambda text: text == "True",
            empty_value=None,
            required=False,
            help_text="With a limit for each node, three nodes may send three times as much.",
        )
