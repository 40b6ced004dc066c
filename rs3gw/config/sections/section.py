"""The interface of a configuration section, and helpers for writing one."""

import json
from collections.abc import Callable, Collection, Iterable, Mapping
from dataclasses import dataclass
from typing import Any

from django.core.exceptions import ValidationError
from django.db.models import Model
from rest_framework import serializers

from rs3gw.config.core.document import BadField, Fields, SectionSchema
from rs3gw.config.core.plan import Change
from rs3gw.s3.accounts.core.checks import check_user_policy
from rs3gw.s3.core.policies.policy_parser import PolicyError, parse_bucket_policy

# Names the variable that holds the secret of a new object.
SECRET = "secret_from_env"  # noqa: S105  (the name of a field)
# Names the variable that holds the token of a new webhook.
TOKEN = "token_from_env"  # noqa: S105  (the name of a field)
# Names the variable that holds the key of a new backup schedule.
KEY = "key_from_env"


@dataclass(frozen=True, slots=True, kw_only=True)
class Section:
    """A section of the configuration. It changes its objects by the services that REST calls.

    Attributes:
        permission: The Django permission needed to change them.
        field_permission: Returns the permission that changing a field needs, "" for no other.
        change_permission: Returns a higher permission that a change needs, "" for none.
        review: Takes a planned change, and whether the plan prunes. Returns warnings, or raises
            `BadConfiguration` if the region cannot take the change.
        read: Returns all objects by name, without their create-only fields.
        save: Takes a change and its author, and creates or changes the object.
        remove: Takes the name of an object and the author.
        homes: Returns the objects that a paired region owns, each with the name of that region.
        orphaned: Returns the names of objects whose bucket was deleted. An export leaves them out:
            elsewhere they would apply to any bucket of that name.
        bound_to: Takes a planned change, or None, with the name of an existing object. Returns the
            bucket and the owner that the object is still tied to afterwards, if there is one.
        mirrored: Returns the objects that a mirror keeps, each with the fields that it decides.
            They are not pruned, and a file does not change those fields.
        needs_secret: Returns whether a new object must name a secret, if its kind has one.
    """

    kind: SectionSchema
    permission: str
    read: Callable[[], Mapping[str, Fields]]
    save: Callable[[Change, str], object]
    remove: Callable[[str, str], object]
    field_permission: Callable[[str], str] = lambda name: ""
    change_permission: Callable[[Change], str] = lambda change: ""
    review: Callable[[Change, bool], Iterable[str]] = lambda change, is_pruning: ()
    homes: Callable[[], Mapping[str, str]] = dict
    orphaned: Callable[[], Collection[str]] = tuple
    bound_to: Callable[[Change | None, str], tuple[str, str] | None] = lambda change, name: None
    mirrored: Callable[[], Mapping[str, Collection[str]]] = dict
    needs_secret: Callable[[Fields], bool] = lambda fields: True


def rest_defaults(
    serializer: type[serializers.Serializer[Any]], *, without: Collection[str] = ()
) -> dict[str, Any]:
    """Return the fields that a REST operation takes, each with its default in a file.

    A field without a default is empty or 0. All numbers in a file are whole.
    """
    model = getattr(getattr(serializer, "Meta", None), "model", None)
    columns = {column.name: column for column in model._meta.fields} if model else {}
    defaults = {}
    for name, field in serializer().fields.items():
        if field.read_only or name in without:
            continue
        if name in columns:
            value = columns[name].get_default()
        else:
            value = field.initial if field.default is serializers.empty else field.get_default()
        is_number = isinstance(field, serializers.IntegerField | serializers.FloatField)
        defaults[name] = int(value or 0) if is_number else to_json_value(value)
    return defaults


def to_json_value(value: Any) -> Any:
    """Return a value as JSON gives it: lists for tuples, texts for members of enumerations."""
    return json.loads(json.dumps(value))


def compact_json(value: Mapping[str, Any]) -> str:
    """Return an object as the shortest JSON text, for documents whose length is limited."""
    return json.dumps(value, separators=(",", ":"), ensure_ascii=False)


def check_policy(policy: Fields, *path: str, bucket: str = "") -> None:
    """Check the form of a bucket's or users' policy that is at `path` in its object.

    Its actions and keys are checked only if a plan changes it.
    """
    try:
        if bucket:
            parse_bucket_policy(compact_json(policy), bucket=bucket)
        else:
            check_user_policy(compact_json(policy), stored=compact_json(policy))
    except PolicyError as error:
        raise BadField(error.reason, *path, *error.path) from None


def sorted_names(fields: Fields, *lists: str) -> dict[str, list[str]]:
    """Return fields that are lists of names, sorted and without duplicates."""
    for name in lists:
        if not all(isinstance(each, str) for each in fields[name]):
            raise BadField(f"{name} is a list of names; put numbers in quotes", name)
    return {name: sorted(set(fields[name])) for name in lists}


def check_fields(row: Model, names: set[str]) -> None:
    """Check values by the fields of a model, as forms and REST do; raise `BadField`."""
    try:
        row.clean_fields(exclude={field.name for field in row._meta.fields} - names)
    except ValidationError as error:
        name, reasons = next(iter(error.message_dict.items()))
        raise BadField(f"{name}: {reasons[0]}", name) from None
