"""The form of a rule: bucket and destination, and folded groups of options."""

import math
from itertools import count
from typing import Any

from django import forms
from django.forms.models import model_to_dict

from replication.core.rules import OPTION_NAMES, OnDeselect, OnExit
from replication.log.admin.per_node_field import PerNodeField
from replication.log.admin.schedule_field import ScheduleField
from replication.models import BucketReplicationConfig
from replication.regions.rules import rule_preview
from replication.regions.rules.admin.filter_field import FilterField
from replication.regions.rules.admin.transforms_field import TransformsField
from rs3gw.common.web.admin import FOLDED
from rs3gw.common.web.form_fields import DurationField, RateField
from rs3gw.storage import selectors

NAME_CHARS_MAX = 63
# Where the admin differs from the defaults of REST, which programs rely on.
NEW_RULE: dict[str, Any] = {"encryption": True}
ON_EXIT_CHOICES = [(OnExit.KEEP.value, "stays there"), (OnExit.REMOVE.value, "is removed there")]


def _collapsed_fieldset(title: str, summary: str, *fields: str) -> tuple[str, dict[str, Any]]:
    return title, {"classes": [FOLDED], "description": summary, "fields": list(fields)}


FIELDSETS: list[Any] = [
    (None, {"fields": ["bucket", "region"]}),
    _collapsed_fieldset("Names", "rule and destination bucket", "name", "destination_bucket"),
    _collapsed_fieldset(
        "Which objects",
        "by key, tag, type or size",
        *("copies_existing", "filter", "left", "on_exit", "forwards", "priority"),
    ),
    _collapsed_fieldset(
        "Which changes",
        "deletes, tags and locks",
        *("delete_markers", "version_deletes", "replica_changes"),
    ),
    _collapsed_fieldset(
        "Transforms", "change keys, headers or bytes", "storage_class", "transforms"
    ),
    _collapsed_fieldset(
        "In transit",
        "encryption and compression",
        *("encryption", "compression", "compression_level"),
    ),
    _collapsed_fieldset(
        "How fast",
        "bandwidth, hours and RPO",
        *("priority_class", "bandwidth_bytes_per_second", "limit_per_node", "schedule"),
        *("rpo_seconds", "read_through"),
    ),
    _collapsed_fieldset("State", "pause it or turn it off", "is_enabled", "is_paused"),
]


def suggested_name(bucket: str, region: str) -> str:
    """Return a name that no rule has, such as `photos-to-eu-west-1`."""
    base = f"{bucket}-to-{region}"
    endings = (f"-{number}" if number > 1 else "" for number in count(1))
    names = (base[: NAME_CHARS_MAX - len(ending)] + ending for ending in endings)
    rules = BucketReplicationConfig.objects
    return next(name for name in names if not rules.filter(name=name).exists())


class RuleForm(forms.ModelForm):  # type: ignore[type-arg]
    """A rule: the objects of a bucket go to a region."""

    name = forms.CharField(
        max_length=NAME_CHARS_MAX,
        required=False,
        help_text="Leave it empty to name the rule after its bucket and destination.",
    )
    bucket = forms.ChoiceField()
    transforms = TransformsField(required=False)
    filter = FilterField(required=False)
    bandwidth_bytes_per_second = RateField(
        label="Bandwidth limit",
        help_text="Such as 10 MB/s or 100 Mbit/s. Counts what is sent, after compression.",
    )
    limit_per_node = PerNodeField()
    schedule = ScheduleField()
    rpo_seconds = DurationField(
        label="RPO target", help_text="How long a change may wait, such as 15 min; 0 for no target."
    )
    copies_existing = forms.BooleanField(
        required=False,
        initial=True,
        label="Copy existing objects too",
        help_text=(
            "A job also copies the objects that the bucket has now. Otherwise only new objects "
            "are copied."
        ),
    )

    left = forms.ChoiceField(
        choices=[
            ("", "are shown to me before I decide"),
            (OnDeselect.KEEP, "stay as they are there"),
            (OnDeselect.REMOVE, "are removed there, by a job"),
        ],
        required=False,
        label="If you narrow the conditions now, copies that they leave out",
    )

    class Meta:
        model = BucketReplicationConfig
        fields = ["name", "bucket", "region", *OPTION_NAMES]
        labels = {
            "is_enabled": "The rule is on",
            "on_exit": "If an object changes and stops matching, its copy",
            "forwards": "Forward objects from other regions",
            "storage_class": "Storage class of the copies",
            "delete_markers": "Copy deletes",
            "version_deletes": "Copy deletes of versions",
            "replica_changes": "Copy changes of replicas",
            "compression": "Compress in transit",
            "encryption": "Encrypt in transit",
        }
        help_texts = {
            "destination_bucket": "Leave it empty to use the same name.",
            "storage_class": "Leave it empty to keep the class of each object.",
            "compression": "",
            "compression_level": "From 1 (fastest) to 19 (smallest).",
            "encryption": "Also without TLS. Traffic to an S3 endpoint is protected by HTTPS only.",
            "priority_class": "Which rules go first when the link to the region is busy.",
        }

    def __init__(self, *args: Any, **kwargs: Any) -> None:
        super().__init__(*args, **kwargs)
        self.initial.setdefault("copies_existing", not self.instance.since_hlc)
        if not self.instance.pk:
            self.initial = {**self.initial, **NEW_RULE, **(kwargs.get("initial") or {})}
        if "on_exit" in self.fields:
            self.fields["on_exit"].choices = ON_EXIT_CHOICES  # type: ignore[attr-defined]
        # A read-only user gets a form without fields.
        for name in OPTION_NAMES & self.fields.keys():
            self.fields[name].required = False
        if "bucket" in self.fields:
            names = selectors.bucket_names()
            if self.instance.bucket and self.instance.bucket not in names:
                names.append(self.instance.bucket)
            choices = [("", "Choose a bucket"), *((name, name) for name in names)]
            self.fields["bucket"].choices = choices  # type: ignore[attr-defined]

    @property
    def customized_fields(self) -> set[str]:
        """Return the fields that differ from those of a new rule; the form shows them unfolded."""
        usual = BucketReplicationConfig(**NEW_RULE)
        shown = {**model_to_dict(self.instance), **self.initial}
        if self.is_bound:
            shown |= self.cleaned_data
        shown["name"] = self.data.get("name")
        differing = {
            name
            for name in ("name", *OPTION_NAMES)
            if (shown.get(name) or None) != (getattr(usual, name) or None)
        }
        return differing if shown["copies_existing"] else {*differing, "copies_existing"}

    def clean_rpo_seconds(self) -> int:
        return math.ceil(self.cleaned_data["rpo_seconds"] or 0)

    def clean_limit_per_node(self) -> bool:
        chosen = self.cleaned_data["limit_per_node"]
        return bool(self.instance.limit_per_node if chosen is None else chosen)

    def clean(self) -> dict[str, Any]:
        """Fill empty fields with their defaults."""
        cleaned: dict[str, Any] = super().clean() or self.cleaned_data
        empty = BucketReplicationConfig()
        for name in OPTION_NAMES:
            if cleaned.get(name) in (None, ""):
                cleaned[name] = getattr(empty, name)
        cleaned.setdefault("left", "")
        if self.instance.pk:
            cleaned["name"] = self.instance.name
        elif cleaned.get("name") == "" and "bucket" in cleaned and "region" in cleaned:
            cleaned["name"] = suggested_name(cleaned["bucket"], cleaned["region"].name)
        if self.instance.pk and not self.errors and not cleaned["left"]:
            self._require_choice_for_copies(cleaned)
        return cleaned

    def _require_choice_for_copies(self, cleaned: dict[str, Any]) -> None:
        """Require a choice for copies that the edited rule no longer matches, if there are any."""
        options = {name: cleaned[name] for name in ("bucket", "region", *OPTION_NAMES)}
        wanted = BucketReplicationConfig(name=self.instance.name, **options).to_rule()
        unmatched = rule_preview.copies_no_longer_selected(wanted)
        if unmatched.is_any:
            example = f", such as {unmatched.sample[0]}" if unmatched.sample else ""
            why = f"{unmatched} would no longer match{example}. Choose what happens to the copies."
            self.add_error("left", why)
