"""The strategy of a bucket for conflicts, as a part of its form."""

from typing import Any

from django import forms

from replication.regions import conflicts
from rs3gw.common.errors import Rs3gwError
from rs3gw.storage.core.preferences import RULE_CHARS_MAX
from rs3gw.storage.core.resolution import ConflictResolution
from rs3gw.storage.models import Bucket

STRATEGY_FIELDS = ["conflict_resolution", "conflict_resolver"]


class StrategyForm(forms.ModelForm):  # type: ignore[type-arg]
    """The fields of a bucket's conflict strategy."""

    conflict_resolution = forms.ChoiceField(
        label="If two sites change the same object",
        required=False,
        choices=[
            (str(ConflictResolution.LAST_WRITE_WINS), "keep the newest"),
            (str(ConflictResolution.FIRST_WRITE_WINS), "keep the oldest"),
            (
                str(ConflictResolution.VECTOR_CLOCK_MERGE),
                "keep the newest, merge tags and metadata, and let a person decide",
            ),
            (str(ConflictResolution.CUSTOM), "let a resolver decide"),
        ],
    )
    conflict_resolver = forms.CharField(
        label="Resolver",
        required=False,
        max_length=RULE_CHARS_MAX,
        help_text=(
            "Only for the last choice: a rule such as 'region eu-west-1, us-east-1; largest', or "
            "the path of a function from RS3GW_CONFLICT_RESOLVERS."
        ),
    )

    class Meta:
        model = Bucket
        fields: list[str] = []

    def __init__(self, *args: Any, **kwargs: Any) -> None:
        super().__init__(*args, **kwargs)
        try:
            known = conflicts.get_strategy(self.instance)
        except Rs3gwError:
            # A newer release has set the strategy; empty fields leave it unchanged.
            return
        self.initial.setdefault("conflict_resolution", str(known.kind))
        self.initial.setdefault("conflict_resolver", known.resolver)

    def clean(self) -> dict[str, Any]:
        """Check that conflicts can be resolved like that on this node."""
        cleaned: dict[str, Any] = super().clean() or {}
        if self._is_asked():
            try:
                conflicts.check_strategy(
                    cleaned["conflict_resolution"], cleaned.get("conflict_resolver", "")
                )
            except Rs3gwError as error:
                self.add_error("conflict_resolver", error.message)
        return cleaned

    def save_strategy(self, author: str) -> None:
        """Save the strategy if the user has changed it."""
        if self._is_asked():
            conflicts.save_strategy(
                bucket=self.instance,
                kind=self.cleaned_data["conflict_resolution"],
                resolver=self.cleaned_data["conflict_resolver"],
                author=author,
            )

    def _is_asked(self) -> bool:
        is_given = bool(self.cleaned_data.get("conflict_resolution"))
        return is_given and bool(set(STRATEGY_FIELDS) & set(self.changed_data))
