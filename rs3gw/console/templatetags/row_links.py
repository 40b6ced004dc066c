"""Filters that name a row as every node of the region knows it. All templates have them."""

from typing import Any

from django import template
from django.db.models import Model
from django.urls import reverse
from django.utils.html import format_html

from rs3gw.common.web import row_ids

register = template.Library()


@register.filter
def row_id(row: Model) -> str:
    return row_ids.id_of(row) if isinstance(row, Model) else ""


@register.filter
def readonly_contents(item: Any) -> str:
    """Return a read-only field of a form. Django would link to another row by its primary key."""
    row, name = item.form.instance, item.field["name"]
    is_relation = any(field.name == name and field.is_relation for field in row._meta.fields)
    other = getattr(row, name, None) if is_relation else None
    if other is None or not row_ids.is_shared(type(other)):
        return str(item.contents())
    page = f"admin:{other._meta.app_label}_{other._meta.model_name}_change"
    return format_html('<a href="{}">{}</a>', reverse(page, args=[row_ids.id_of(other)]), other)
