"""Builds the links from the messages and alerts in the web console (the admin) to the manual.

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
# page. So only a name that follows the word "see" counts as a reference to the manual. It may
# have an anchor. The last group rejects the start of a longer name, such as "alerts.md.bak", but
# allows the full stop of a sentence.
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
    # This escapes the plain pieces. It leaves the links alone, because they are marked as safe.
    return format_html_join("", "{}", ((piece,) for piece in pieces))


def _link_to(reference: str) -> str:
    """Return an HTML link to a page of the manual, or the plain reference if the page is absent."""
    url = manual_files.url_of(reference)
    if not url:
        return reference
    return format_html('<a class="manual-link" href="{}">{}</a>', url, reference)


def runbook_of(condition: Condition, rule_name: str = "") -> str:
    """Return the section of the manual that says what to do about a condition.

    That is the runbook of one of the condition's alerts. A condition without alerts has a sentence,
    `why_no_alert`, which may name an alert that is raised in its place. If there is no alert at
    all, the result is the table of all conditions.

    Args:
        rule_name: The name of the alert to prefer. If it is "" or belongs to no alert of this
            condition, the first alert is used.
    """
    alert_names = [alert.name for alert in condition.alerts]
    alert_names += _ALERT_NAME.findall(condition.why_no_alert)
    if not alert_names:
        return ALL_CONDITIONS
    alert_name = rule_name if rule_name in alert_names else alert_names[0]
    return f"{RUNBOOKS}#{alert_name.lower()}"
