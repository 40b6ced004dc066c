"""Builds the links from the admin's messages, findings and alerts to the manual.

A `Condition` is a kind of problem that a node can report. It may have alerts, whose names begin
with `Rs3gw`. An alert's runbook is the section of the manual that says what to do about it.
"""

import re

from django.utils.html import format_html, format_html_join
from django.utils.safestring import SafeString

from rs3gw.conditions.core.condition import Condition
from rs3gw.console.manual import manual_files

RUNBOOKS = "docs/alerts.md"
ALL_CONDITIONS = "docs/reference/conditions.md#all-conditions"

# Messages also contain text of users, such as an object's key, which may look like the name of a
# page. So only a name that follows the word "see" counts as a reference to the manual.
_REFERENCE = re.compile(r"(?<=\b[Ss]ee )(docs/[\w/-]+\.md(?:#[\w-]+)?)(?![\w/-]|\.\w)")
_ALERT_NAME = re.compile(r"\bRs3gw[A-Z]\w+")


def link_named_pages(text: str) -> SafeString:
    """Return a message as HTML, in which "see docs/guide/disasters.md" links to that page.

    All other text is escaped. A page that this installation lacks is not linked.
    """
    # `split` returns the text between the references at even positions, and the references at odd.
    pieces = [
        _link_to(piece) if position % 2 else piece
        for position, piece in enumerate(_REFERENCE.split(text))
    ]
    return format_html_join("", "{}", ((piece,) for piece in pieces))


def _link_to(reference: str) -> str:
    """Return an HTML link to a page of the manual, or the plain reference if the page is absent."""
    url = manual_files.url_of(reference)
    if not url:
        return reference
    return format_html('<a class="manual-link" href="{}">{}</a>', url, reference)


def runbook_of(condition: Condition, rule_name: str = "") -> str:
    """Return the section of the manual that says what to do about a condition.

    That is the runbook of the built-in alert `rule_name`, or else of the condition's first alert.
    A condition without alerts gets the runbook of the alert that is raised in its place, if its
    `why_no_alert` names one, and otherwise the table of all conditions.
    """
    names = [alert.name for alert in condition.alerts]
    names += _ALERT_NAME.findall(condition.why_no_alert)
    if not names:
        return ALL_CONDITIONS
    name = rule_name if rule_name in names else names[0]
    return f"{RUNBOOKS}#{name.lower()}"
