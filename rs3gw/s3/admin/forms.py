"""Forms for users and their policies."""

from collections.abc import Callable
from functools import partial
from typing import Any

from django import forms
from django.db.models import F, QuerySet

from rs3gw.common.errors import Rs3gwError
from rs3gw.s3.accounts import iam_entities
from rs3gw.s3.accounts.core import checks, iam_records
from rs3gw.s3.core.policies.templates import TEMPLATES
from rs3gw.s3.models import S3Group, S3Policy, S3User
from rs3gw.storage.core.bucket_name_rules import check_bucket_name
from rs3gw.storage.quota_fields import QuotaForm

POLICY_PREFIX = "policy:"
NEW_NAME, NEW_TEXT = "new_policy_name", "new_policy"


def _validator(problem_of: Callable[[str], str]) -> Callable[[str], None]:
    """Return a validator for a field; `problem_of` returns "" for a good value."""

    def validate(text: str) -> None:
        if problem := problem_of(text):
            raise forms.ValidationError(problem)

    return validate


def check_policy(text: str, stored: str = "") -> None:
    try:
        checks.check_user_policy(_unix_line_ends(text), stored=stored)
    except Rs3gwError as error:
        raise forms.ValidationError(error.message) from None


def _unix_line_ends(text: str) -> str:
    # Browsers send line ends as CR LF.
    return text.replace("\r\n", "\n")


class PolicyField(forms.CharField):
    """The JSON of a policy; a form that edits one sets `stored` to its present text."""

    widget = forms.Textarea(attrs={"rows": 16, "cols": 80, "spellcheck": "false"})
    stored = ""

    def validate(self, value: str) -> None:
        super().validate(value)
        if value:
            check_policy(value, self.stored)

    def to_python(self, value: Any) -> str:
        return _unix_line_ends(super().to_python(value) or "")


def names_field(rows: QuerySet[Any], label: str) -> forms.MultipleChoiceField:
    """Return a field with a check box for the name of each row."""
    return forms.MultipleChoiceField(
        label=label,
        required=False,
        choices=lambda: [(str(row), str(row)) for row in rows.all()],
        widget=forms.CheckboxSelectMultiple,
        help_text=f"All {rows.model._meta.verbose_name_plural} that you create are offered here.",
    )


def offer_only_usable(field: Any, kind: iam_entities.Kind, account: str, chosen: list[str]) -> None:
    """Limit a `names_field` to the groups or policies of admins and of one account."""
    names = {name for name, _ in field.choices if iam_records.owner_of(name) in ("", account)}
    names.update(iam_records.BUILT_IN_POLICIES.keys() & chosen)
    field.choices = [(name, iam_entities.label_of(kind, name)) for name in sorted(names)]


def _user_id_field() -> forms.CharField:
    return forms.CharField(
        label="Name in policies",
        required=False,
        max_length=checks.USER_ID_CHARS_MAX,
        validators=[_validator(checks.user_id_problem)],
        help_text="Random if left empty; it cannot be changed later.",
    )


class _UserForm(forms.ModelForm):  # type: ignore[type-arg]
    display_name = forms.CharField(
        required=False,
        max_length=checks.DISPLAY_NAME_CHARS_MAX,
        validators=[_validator(checks.display_name_problem)],
    )
    email = forms.CharField(
        label="E-mail",
        required=False,
        max_length=checks.EMAIL_CHARS_MAX,
        validators=[_validator(checks.email_problem)],
    )


class NewUserForm(_UserForm):
    user_id = _user_id_field()
    account = forms.ModelChoiceField(
        queryset=S3User.objects.filter(account_id=F("user_id")),
        label="Team",
        to_field_name="user_id",
        required=False,
        empty_label="None: create a team",
        help_text="A user of a team may do only what policies allow.",
    )

    class Meta:
        model = S3User
        fields = ["user_id", "display_name", "email"]


class ChangeUserForm(_UserForm, QuotaForm):
    """Changes a user. `user_form_class` adds a field for each of its policies."""

    groups = names_field(S3Group.objects.all(), "Groups")
    attached_policies = names_field(S3Policy.objects.all(), "Named policies")
    new_policy_name = forms.CharField(
        label="Name of a new policy",
        required=False,
        max_length=checks.POLICY_NAME_CHARS_MAX,
        validators=[_validator(checks.policy_name_problem)],
    )
    new_policy = forms.CharField(
        label="JSON of the new policy", required=False, strip=False, widget=forms.Textarea
    )

    class Meta:
        model = S3User
        fields = ["display_name", "email"]

    def __init__(self, *args: Any, **kwargs: Any) -> None:
        super().__init__(*args, **kwargs)
        user = self.instance
        offer_only_usable(self.fields["groups"], "group", user.account_id, user.groups)
        offer_only_usable(
            self.fields["attached_policies"], "policy", user.account_id, user.attached_policies
        )

    def clean(self) -> dict[str, Any]:
        """Check that a new policy has both a name and a text."""
        cleaned: dict[str, Any] = super().clean() or self.cleaned_data
        name, text = cleaned.get(NEW_NAME, ""), cleaned.get(NEW_TEXT, "")
        if name in self.instance.policies:
            self.add_error(NEW_NAME, "A policy with this name already exists; change it above.")
        elif name:
            try:
                check_policy(text)
            except forms.ValidationError as error:
                self.add_error(NEW_TEXT, error)
        elif text and NEW_NAME not in self.errors:
            self.add_error(NEW_NAME, "Give the policy a name.")
        return cleaned

    def changed_policies(self) -> dict[str, str]:
        """Return the policies that were edited, by name; "" for those to delete."""
        changed = {}
        for name, old in self.instance.policies.items():
            field = f"{POLICY_PREFIX}{name}"
            # Policies that were created after the page was opened stay.
            if field in self.cleaned_data and self.add_prefix(field) in self.data:
                text = _unix_line_ends(self.cleaned_data[field])
                if text != _unix_line_ends(old):
                    changed[name] = text
        if self.cleaned_data.get(NEW_NAME):
            changed[self.cleaned_data[NEW_NAME]] = _unix_line_ends(self.cleaned_data[NEW_TEXT])
        return changed


class GrantForm(forms.Form):
    may = forms.ChoiceField(
        label="Permissions",
        choices=[(kind, template.label) for kind, template in TEMPLATES.items()],
    )
    bucket = forms.CharField(
        label="In the bucket",
        required=False,
        max_length=63,
        validators=[_validator(check_bucket_name)],
        help_text="Leave it out for all buckets of the team. The bucket need not exist yet.",
        widget=forms.TextInput(attrs={"list": "bucket-names", "autocomplete": "off"}),
    )
    sees_names = forms.BooleanField(
        label="May see the names of the team's other buckets",
        required=False,
        initial=True,
        help_text="Many programs list the buckets when they connect, and fail without this.",
    )


class UserWithKeyForm(GrantForm):
    display_name = forms.CharField(
        label="Name",
        max_length=checks.DISPLAY_NAME_CHARS_MAX,
        validators=[_validator(checks.display_name_problem)],
        help_text="Shown in lists, for example the name of the application.",
    )
    user_id = _user_id_field()
    account = forms.CharField(
        label="Team",
        required=False,
        initial=checks.ROOT,
        max_length=checks.USER_ID_CHARS_MAX,
        help_text=(
            "The user works with the buckets of this team. Leave it out to create a team, "
            "which has full access to its own buckets, whatever you choose below."
        ),
    )
    field_order = ("display_name", "user_id", "account", "may", "bucket")


def user_form_class(user: S3User) -> type[ChangeUserForm]:
    """Return the form of one user, with a text area for each of its policies."""
    areas = {
        f"{POLICY_PREFIX}{name}": forms.CharField(
            label=f"Policy {name}",
            initial=text,
            required=False,
            strip=False,
            widget=forms.Textarea,
            validators=[partial(check_policy, stored=text)],
            help_text="Clear the text to delete the policy.",
        )
        for name, text in sorted(user.policies.items())
    }
    return type("UserForm", (ChangeUserForm,), areas)
