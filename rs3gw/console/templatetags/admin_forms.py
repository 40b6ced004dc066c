"""Template helpers for the forms of models."""

from typing import Any

from django import template
from django.contrib import admin
from django.contrib.admin.helpers import Fieldset
from django.db.models.options import Options

from rs3gw.common.web.admin import FOLDED

register = template.Library()


@register.filter
def is_foldable(fieldset: Fieldset) -> bool:
    return FOLDED in fieldset.classes.split()


@register.filter
def needs_attention(fieldset: Any) -> bool:
    """Return whether a field has an error, or is one of the form's `customized_fields`."""
    form = fieldset.form
    return not {*form.errors, *getattr(form, "customized_fields", ())}.isdisjoint(fieldset.fields)


# Django evaluates the annotations of a tag, and `Options` is generic only in the type stubs. So
# these two annotations are quoted.
@register.simple_tag
def noun_of(opts: "Options[Any]") -> str:  # noqa: UP037
    return str(getattr(admin.site.get_model_admin(opts.model), "noun", opts.verbose_name))


@register.filter
def plural_of(opts: "Options[Any]") -> str:  # noqa: UP037
    return str(getattr(admin.site.get_model_admin(opts.model), "plural_noun", ""))
