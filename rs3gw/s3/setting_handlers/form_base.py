"""Base classes and fields of the forms of bucket settings. A form produces a document."""

import json
from contextlib import suppress
from typing import Any
from xml.dom import minidom

from django import forms

from rs3gw.common.web.form_fields import DaysField
from rs3gw.s3 import bucket_settings
from rs3gw.s3.core import object_lock
from rs3gw.storage.models import Bucket

Values = dict[str, Any]


def text_field(label: str, help_text: str = "", *, rows: int = 0, **more: Any) -> forms.CharField:
    widget = forms.Textarea({"rows": rows, "spellcheck": "false"}) if rows else None
    return forms.CharField(label=label, help_text=help_text, widget=widget, required=False, **more)


def flag_field(label: str) -> forms.BooleanField:
    return forms.BooleanField(label=label, required=False)


def days_field(label: str, help_text: str = "") -> DaysField:
    most = object_lock.DAYS_MAX
    return DaysField(label=label, help_text=help_text, required=False, min_value=1, max_value=most)


def format_count(number: int | None, unit: str) -> str:
    return f"{number or 0:,} {unit}{'' if number == 1 else 's'}"


class SettingForm(forms.Form):
    """Changes a setting; if it has rules, the rule at `index` or a new one.

    Attributes:
        current: The document of the setting as it is now.
        document: The document to save, once the form is valid.
        notice: Shown above the fields.
        remove_label: Of a second button, which sends `remove`; "" for none.
    """

    notice = ""
    save_label = "Save"
    remove_label = ""

    def __init__(self, data: Any, bucket: Bucket, current: str, index: int | None = None) -> None:
        super().__init__(data)
        self.bucket, self.current, self.index = bucket, current, index
        self.settings = bucket_settings.for_bucket(bucket)
        self.initial = self.current_values()
        self.document = ""

    def current_values(self) -> Values:
        """Return the values of the fields as the setting is now."""
        raise NotImplementedError

    def to_document(self, values: Values) -> bytes:
        """Return the document of the values; nothing to remove the setting."""
        raise NotImplementedError

    def clean(self) -> None:
        if not self.errors:
            self.document = self.to_document(self.cleaned_data).decode()


class JsonForm(SettingForm):
    """Has a field for each field of a JSON document; empty ones are left out."""

    def current_values(self) -> Values:
        return dict(json.loads(self.current or "{}"))

    def to_document(self, values: Values) -> bytes:
        return json.dumps({k: v for k, v in values.items() if v not in (None, "")}).encode()


class DocumentForm(SettingForm):
    """Shows the S3 document of a setting as text."""

    text = text_field(
        "Document",
        "In the format that S3 clients send. Leave it empty to remove the setting.",
        rows=18,
    )

    def current_values(self) -> Values:
        return {"text": _pretty_print(self.current)}

    def to_document(self, values: Values) -> bytes:
        if "::ACCOUNT-ID:" in values["text"]:
            raise forms.ValidationError("Replace ACCOUNT-ID with the name of the other team.")
        return str(values["text"]).replace("\r\n", "\n").encode()


class RuleForm(SettingForm):
    """Changes one of several rules, and keeps whatever the form has no field for."""

    to_xml: Any
    rules: list[Any]

    def select_rule(self, rules: Any, new: Any) -> Any:
        """Return the rule at `index`; `new` if there is none."""
        self.rules = list(rules)
        if self.index is None or self.index >= len(rules):
            self.index = None
            return new
        return rules[self.index]

    def with_rule(self, *rule: Any) -> bytes:
        """Return the document with this rule in place of the selected one, or without that."""
        at = len(self.rules) if self.index is None else self.index
        rules = [*self.rules[:at], *rule, *self.rules[at + 1 :]]
        return bytes(self.to_xml(rules)) if rules else b""


def _pretty_print(document: str) -> str:
    """Return a document of this node with one value on each line."""
    if document.startswith("<"):
        return minidom.parseString(document).toprettyxml("  ").partition("\n")[2]  # noqa: S318
    with suppress(ValueError):
        return json.dumps(json.loads(document.encode()), indent=2, ensure_ascii=False)
    return document
