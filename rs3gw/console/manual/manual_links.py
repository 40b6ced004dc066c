"""Builds the links from the messages and alerts in the web console (the admin) to the manual.

`link_named_pages` turns the pages that a message mentions into links. `runbook_of` finds the
*runbook* for a problem: the section of the manual that says what to do about the problem.
"""

import re

from django.utils.html import format_html, format_html_join
from django.utils.safestring import SafeString

from rs3gw.conditions.core.condition import Condition
from rs3gw.console.manual import manual_files

RUNBOOKS = "docs/alerts.md"
ALL_CONDITIONS = "docs/reference/conditions.md#all-conditions"

# Matches the path in "see docs/guide/disasters.md", with an optional "#anchor". The word "see" is
# required because messages also contain text from users, such as an object's key, which may look
# like a page's path. The final lookahead rejects the start of a longer name, such as
# "alerts.md.bak", but allows the full stop of a sentence.
_REFERENCE = re.compile(r"(?<=\b[Ss]ee )(docs/[\w/-]+\.md(?:#[\w-]+)?)(?![\w/-]|\.\w)")
# The name of every alert begins with "Rs3gw".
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
    """Return the path and anchor of the manual's section on what to do about a condition.

    A condition is a kind of problem that a node can report. Runbooks are written for alerts, so the
    result is the runbook of one of the condition's alerts. A condition without alerts explains that
    in the sentence `why_no_alert`, and an alert that this sentence names is used instead. If there
    is no alert at all, the result points to the table of all conditions.

    Args:
        rule_name: The name of the alert (the alerting rule) to prefer. If it is "" or belongs to no
            alert of this condition, the first alert is used.
    """
    alert_names = [alert.name for alert in condition.alerts]
    alert_names += _ALERT_NAME.findall(condition.why_no_alert)
    if not alert_names:
        return ALL_CONDITIONS
    alert_name = rule_name if rule_name in alert_names else alert_names[0]
    return f"{RUNBOOKS}#{alert_name.lower()}"
