"""Template filters and tags for numbers, times, states and buttons."""

from datetime import datetime
from typing import Any

from django import template
from django.template import Context
from django.urls import NoReverseMatch, reverse
from django.utils.html import format_html, format_html_join
from django.utils.safestring import SafeString

from cluster.region_pages import page_url
from rs3gw.common import clock, identity
from rs3gw.common.units import format_bytes, format_duration, format_rate
from rs3gw.common.web import pages
from rs3gw.common.web.admin import badge, trace_url
from rs3gw.common.web.buttons import Button
from rs3gw.common.web.node_urls import at_node
from rs3gw.conditions.core.condition import Condition
from rs3gw.console.manual import manual_files, manual_links
from rs3gw.console.visible_text import mark_invisible_characters

BUTTON_HTML = (
    '<button class="{}" form="acts" formaction="{}" name="{}" value="{}" data-stay>{}</button>'
)

register = template.Library()
register.simple_tag(trace_url)
register.filter(at_node)
register.filter("chip", badge)
register.filter("size", format_bytes)
register.filter("rate", format_rate)
# For text from outside: it makes invisible characters visible.
register.filter("foreign", mark_invisible_characters)


@register.simple_tag(takes_context=True)
def button(context: Context, button: Button | None, css: str = "button quietly small") -> str:
    """Render a button or link; nothing when the user lacks its permission."""
    user: Any = context["request"].user
    if button is None or (button.permission and not user.has_perm(button.permission)):
        return ""
    try:
        url = _address_of(button) + button.query
    except NoReverseMatch:
        return ""
    if not button.field:
        return format_html('<a class="{}" href="{}">{}</a>', css, url, button.label)
    return format_html(BUTTON_HTML, css, url, button.field, button.value, button.label)


def _address_of(button: Button) -> str:
    """Return the URL of a button.

    A page that belongs to one node is opened at this node, unless the button names another node.
    """
    default_node = identity.load().node_id if pages.is_of_node(button.page) else ""
    return at_node(reverse(button.page, args=button.args), button.node or default_node)


@register.simple_tag
def node_url(node_id: str, name: str, *args: object) -> str:
    """Return the address of an admin page at a node; at this one if `node_id` is empty."""
    return page_url(name, *args, node_id=node_id)


@register.filter
def with_commas(count: int) -> str:
    return f"{count:,}"


@register.filter
def duration_text(seconds: float | None) -> str:
    return "–" if seconds is None else format_duration(seconds)


@register.filter
def add_float(number: float, more: float) -> float:
    """Add two floats."""
    return round(number + more, 1)


@register.filter
def with_code(text: str) -> SafeString:
    """Show the parts of a message between backticks as code, and link the pages that it names."""
    parts = [
        _code(part) if position % 2 else manual_links.link_named_pages(part)
        for position, part in enumerate(text.split("`"))
    ]
    return format_html_join("", "{}", ((part,) for part in parts))


@register.filter
def with_manual_links(message: object) -> SafeString:
    """Link the pages of the manual that a message names. A message in HTML is left as it is."""
    if isinstance(message, SafeString):
        return message
    return manual_links.link_named_pages(str(message))


@register.filter
def manual_url(reference: str) -> str:
    """Return the admin's address of a page of the manual, such as `docs/alerts.md#channels`."""
    return manual_files.url_of(reference)


@register.simple_tag
def runbook_link(condition: Condition, rule_name: str = "") -> SafeString:
    """Render a link to what the manual says to do about a condition, or about one of its alerts."""
    url = manual_files.url_of(manual_links.runbook_of(condition, rule_name))
    return format_html('<a class="manual-link runbook" href="{}">What to do</a>', url)


def _code(text: str) -> SafeString:
    return format_html("<code>{}</code>", text)


@register.filter
def ago(moment: datetime | None) -> SafeString | str:
    """Return how long ago something was, with the exact time on hover."""
    if moment is None:
        return "–"
    age_seconds = max(0.0, (clock.utcnow() - moment).total_seconds())
    text = "now" if age_seconds < 1 else f"{format_duration(age_seconds)} ago"
    return format_html(
        '<time datetime="{}" title="{}">{}</time>',
        moment.isoformat(timespec="seconds"),
        f"{moment:%Y-%m-%d %H:%M:%S} UTC",
        text,
    )


@register.filter
def count_of(number: int, thing: str) -> str:
    """Return a number of things: `1 bucket`, `2,300 buckets`."""
    return f"{number:,} {thing}" if number == 1 else f"{number:,} {thing}s"


@register.filter
def exact_time(at: datetime) -> SafeString:
    """Return the exact time of an event, with its date unless it was today."""
    is_today = at.date() == clock.utcnow().date()
    return format_html(
        '<time datetime="{}" title="{}">{}</time>',
        at.isoformat(timespec="milliseconds"),
        f"{at:%Y-%m-%d %H:%M:%S} UTC",
        f"{at:{'' if is_today else '%d %b %Y '}%H:%M:%S}.{at.microsecond // 1000:03}",
    )
