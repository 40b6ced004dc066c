"""The choice between a bandwidth limit that the nodes share and one for each node."""

from django import forms


class PerNodeField(forms.TypedChoiceField):
    """A list, because a form that lacks a checkbox would change a stored limit; it gives None."""

    def __init__(self) -> None:
        super().__init__(
            label="The limit is for",
            choices=[(False, "all nodes together"), (True, "each node")],
            coerce=lambda text: text == "True",
            empty_value=None,
            required=False,
            help_text="With a limit for each node, three nodes may send three times as much.",
        )
