"""Which write wins if two regions change the same object."""

import json
from collections.abc import Mapping
from typing import Any

from django import forms

from replication.regions.conflicts import resolving
from rs3gw.common.errors import Rs3gwError
from rs3gw.s3.setting_handlers.form_base import (
    JsonForm,
    SettingForm,
    Values,
)
from rs3gw.s3.setting_handlers.handler_base import JsonSettingHandler, Tab
from rs3gw.storage.core.conflict_preferences import RULE_CHARS_MAX
from rs3gw.storage.core.conflict_winner import ConflictResolution
from rs3gw.storage.models import Bucket

STRATEGIES = {
    str(ConflictResolution.LAST_WRITE_WINS): "keep the newest",
    str(ConflictResolution.FIRST_WRITE_WINS): "keep the oldest",
    str(ConflictResolution.VECTOR_CLOCK_MERGE): (
        "keep the newest, merge tags and metadata, and let a person decide"
    ),
    str(ConflictResolution.CUSTOM): "let a resolver decide",
}
_DEFAULTS = {"strategy": str(ConflictResolution.LAST_WRITE_WINS), "resolver": "", "version": ""}


class ConflictForm(JsonForm):
    strategy = forms.ChoiceField(
        label="If two regions change the same object",
        choices=STRATEGIES.items(),
        widget=forms.RadioSelect,
    )
    resolver = forms.CharField(
        label="Resolver",
        required=False,
        max_length=RULE_CHARS_MAX,
        help_text=(
            "Only for the last choice: a rule such as 'region eu-west-1, us-east-1; largest', or "
            "the path of a function from RS3GW_CONFLICT_RESOLVERS."
        ),
    )

    def current_values(self) -> Values:
        return _DEFAULTS | super().current_values()

    def to_document(self, values: Values) -> bytes:
        if self.has_changed():
            try:
                resolving.check_strategy(**_strategy_arguments(values))
            except Rs3gwError as error:
                raise forms.ValidationError({"resolver": error.message}) from None
        return super().to_document(values)


class Handler(JsonSettingHandler):
    title = "Conflicts"
    tab = Tab.REPLICATION
    meaning = "Every node and every copy of the bucket picks the same winner."
    form = ConflictForm
    defaults = _DEFAULTS
    is_reset_if_omitted = True

    def parse(self, values: Mapping[str, Any]) -> Values:
        return dict(
            json.loads(resolving.check_strategy(**_strategy_arguments(values)).to_text() or "{}")
        )

    def save(self, bucket: Bucket, values: Mapping[str, Any], *, author: str) -> None:
        resolving.save_strategy(bucket=bucket, **_strategy_arguments(values), author=author)

    def save_form(self, form: SettingForm, author: str) -> None:
        # Saving an unchanged form would replace the version of a function with this node's.
        if form.has_changed():
            super().save_form(form, author)

    def summary(self, bucket: Bucket) -> list[str]:
        try:
            strategy = resolving.get_strategy(bucket)
        except Rs3gwError as error:
            return [f"This node cannot read the strategy. {error.message}"]
        lines = [f"If two regions change the same object: {STRATEGIES[str(strategy.kind)]}."]
        return [*lines, f"Resolver: {strategy.resolver}"] if strategy.resolver else lines


def _strategy_arguments(values: Mapping[str, Any]) -> dict[str, str]:
    arguments = {**_DEFAULTS, **values}
    return {"kind": arguments.pop("strategy"), **arguments}
