"""Provides the form field that says whether a bandwidth limit is for all nodes or for each node.

A bandwidth limit caps the bytes per second that a cluster's nodes replicate to other clusters. The
Django admin uses the field in the forms for such limits and for replication rules.
"""

from django import forms


class PerNodeField(forms.TypedChoiceField):
    """A drop-down list that gives True for "each node" and False for "all nodes together".

    The value is None if the submitted form lacks the field, so the caller can keep the stored
    choice. A checkbox would not do: a missing checkbox reads as False, which would change the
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
