"""Template filters for links to database rows that work on every node of a cluster.

Rows such as buckets and users are replicated to all nodes ("shared"), but each node gives them its
own primary keys. Behind a load balancer, a link may be followed on another node than the one that
rendered it. So links name a shared row by its *row id*, which `row_ids.id_of` makes of fields that
are equal on all nodes. All templates have these filters without `{% load %}`.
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
    """Return the row id to put into a URL or a form; "" if the value is no model instance."""
    return row_ids.id_of(row) if isinstance(row, Model) else ""


@register.filter
def readonly_contents(item: Any) -> str:
    """Return the HTML of a read-only field of an admin form, like `item.contents()`.

    Django renders a foreign key as a link with the primary key of the related row. If that row is
    shared, this filter puts the row id into the link instead.

    Args:
        item: Django's `AdminReadonlyField`, as the template of a fieldset gets it.
    """
    row, name = item.form.instance, item.field["name"]
    is_relation = any(field.name == name and field.is_relation for field in row._meta.fields)
    other = getattr(row, name, None) if is_relation else None
    if other is None or not row_ids.is_shared(type(other)):
        return str(item.contents())
    page = f"admin:{other._meta.app_label}_{other._meta.model_name}_change"
    return format_html('<a href="{}">{}</a>', reverse(page, args=[row_ids.id_of(other)]), other)
