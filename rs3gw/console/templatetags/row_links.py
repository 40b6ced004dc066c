"""Template filters that name a database row by an id that every node of the region understands.

Each node has its own primary keys, and behind a load balancer a link may be followed on another
node. So links use the ids of `row_ids`. All templates have these filters without `{% load %}`.
"""

from typing import Any

from django import template
from django.db.models import Model
from django.urls import reverse
from django.utils.html import format_html

from rs3gw.common.web import row_ids

register = template.Library()


@register.filter
def row_id(row: Model) -> str:
    """Return the id of a row for an address or a form; "" for anything that is no row."""
    return row_ids.id_of(row) if isinstance(row, Model) else ""


@register.filter
def readonly_contents(item: Any) -> str:
    """Return the HTML of a read-only field of an admin form, like `item.contents()`.

    If the field refers to a row that all nodes share, the link names that row by its id, where
    Django would use the primary key.
    """
    row, name = item.form.instance, item.field["name"]
    is_relation = any(field.name == name and field.is_relation for field in row._meta.fields)
    other = getattr(row, name, None) if is_relation else None
    if other is None or not row_ids.is_shared(type(other)):
        return str(item.contents())
    page = f"admin:{other._meta.app_label}_{other._meta.model_name}_change"
    return format_html('<a href="{}">{}</a>', reverse(page, args=[row_ids.id_of(other)]), other)
