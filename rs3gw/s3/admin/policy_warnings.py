"""Shows the warnings about stored policies in the admin."""

from collections.abc import Iterable

from django.utils.html import format_html_join
from django.utils.safestring import SafeString

from rs3gw.common.web.admin import badge
from rs3gw.s3.core.policies.review import Review


def mark(reviews: Iterable[Review]) -> SafeString:
    """Return one badge for a row's policies; nothing if they have no warning."""
    found = [one for one in reviews if one.warnings]
    if any(one.never_matches for one in found):
        return badge("A statement never matches", "warn")
    return badge("Policy warning", "warn") if found else SafeString()


def notices(found: Review) -> SafeString:
    return format_html_join("", '<p class="notice policy-warning">{}</p>', zip(found.warnings))
