"""The form field for a rule's transforms: plain inputs, with the stored steps in a hidden one.

A post without the plain inputs sets the transforms to its JSON.
"""

import json
from collections.abc import Mapping
from dataclasses import dataclass
from typing import Any

from django import forms
from django.conf import settings
from django.core.exceptions import ValidationError
from django.template.loader import render_to_string
from django.utils.datastructures import MultiValueDict
from django.utils.safestring import SafeString
from django.utils.text import capfirst

from replication.regions.rules.core import transform_inputs
from replication.regions.rules.core.rule_wording import describe_transform
from replication.regions.rules.core.transform_inputs import INPUT_NAMES, BadInput, Step
from rs3gw.common.web.form_fields import JsonField

ENCODINGS = {
    "": "As they are",
    "zstd": "Compressed with zstd",
    "gzip": "Compressed with gzip",
    "identity": "Uncompressed",
}
# The kinds that set and remove names, with an example of each.
EXAMPLES = {
    "headers": ("Cache-Control=max-age=3600", "Expires"),
    "metadata": ("origin=berlin", "author"),
    "tags": ("copy=yes", "scratch"),
}


@dataclass(frozen=True, slots=True)
class PostedTransforms:
    """What the form sent.

    Attributes:
        stored: The JSON of the steps that the form was opened with.
        kept: The positions of the steps without inputs that stay.
        functions: The names of custom transforms to add.
    """

    stored: str
    inputs: Mapping[str, str]
    kept: frozenset[str]
    functions: tuple[str, ...]


class TransformsWidget(forms.Widget):
    def value_from_datadict(
        self, data: Mapping[str, Any], files: Any, name: str
    ) -> PostedTransforms | str | None:
        if f"{name}-{INPUT_NAMES[0]}" not in data or not isinstance(data, MultiValueDict):
            return data.get(name)
        return PostedTransforms(
            stored=data.get(name) or "[]",
            inputs={each: data.get(f"{name}-{each}", "") for each in INPUT_NAMES},
            kept=frozenset(data.getlist(f"{name}-keep")),
            functions=tuple(data.getlist(f"{name}-function")),
        )

    def id_for_label(self, id_: str | None) -> str:
        """Return nothing: a group of fields has no single one to be labelled."""
        return ""

    def render(
        self, name: str, value: Any, attrs: dict[str, Any] | None = None, renderer: Any = None
    ) -> SafeString:
        posted = value if isinstance(value, PostedTransforms) else None
        try:
            steps = _parse_steps(posted.stored if posted else value)
        except ValidationError:
            steps = []
        inputs = posted.inputs if posted else transform_inputs.inputs_from_steps(steps)
        editable = transform_inputs.editable_positions(steps).values()
        used = [step.get("name") for step in steps]
        context = {
            "name": name,
            "stored": json.dumps(steps),
            "inputs": {key.replace("-", "_"): text for key, text in inputs.items()},
            "encodings": ENCODINGS.items(),
            "lists": [
                (kind, inputs[f"{kind}-set"], inputs[f"{kind}-remove"], *examples)
                for kind, examples in EXAMPLES.items()
            ],
            "others": [
                (position, _describe(step), not posted or str(position) in posted.kept)
                for position, step in enumerate(steps)
                if position not in editable
            ],
            "functions": [
                (function, posted is not None and function in posted.functions)
                for function in (path.partition(":")[2] for path in settings.RS3GW_TRANSFORMS)
                if function not in used
            ],
        }
        return SafeString(render_to_string("replication/transforms.html", context))


def _describe(step: Step) -> str:
    text = describe_transform(step)
    return capfirst(text) if step.get("kind") == "custom" else f"Then {text}"


def _parse_steps(value: Any) -> list[Step]:
    steps = (JsonField(required=False).clean(value) if isinstance(value, str) else value) or []
    if not isinstance(steps, list) or not all(isinstance(step, dict) for step in steps):
        raise ValidationError("Write a list of transforms; [] for none.")
    return steps


class TransformsField(forms.Field):
    """Transforms; its value is the list that a rule keeps."""

    widget = TransformsWidget

    def clean(self, value: Any) -> list[Step]:
        if not isinstance(value, PostedTransforms):
            return _parse_steps(value)
        if any("\0" in text for text in (*value.inputs.values(), *value.functions)):
            raise ValidationError("A transform cannot contain a NUL character.")
        steps = _parse_steps(value.stored)
        editable = transform_inputs.editable_positions(steps).values()
        kept = [at for at in range(len(steps)) if str(at) in value.kept and at not in editable]
        try:
            edited = transform_inputs.edited_steps(steps, value.inputs, kept)
        except BadInput as error:
            raise ValidationError(str(error)) from None
        return [*edited, *({"kind": "custom", "name": name} for name in value.functions)]

    def has_changed(self, initial: Any, data: Any) -> bool:
        try:
            return self.clean(data) != self.clean(initial)
        except ValidationError:
            return True
