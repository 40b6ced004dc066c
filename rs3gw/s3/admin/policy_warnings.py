"""Shows the warnings about stored policies in the admin."""

from collections.abc import Iterable

from django.utils.html import format_html_join
from django.utils.safestring import SafeString

from replication.log.writes.bucket_writes import setting_scope
from replication.models import Register
from rs3gw.common.web.admin import badge
from rs3gw.s3 import bucket_settings
from rs3gw.s3.core.policies.review import Review, review
from rs3gw.storage.models import Bucket


def warning_badge(reviews: Iterable[Review]) -> SafeString:
    """Return one badge for a row's policies; nothing if they have no warning."""
    found = [one for one in reviews if one.warnings]
    if any(one.never_matches for one in found):
        return badge("A statement never matches", "warn")
    return badge("Policy warning", "warn") if found else SafeString()


def review_bucket_policy(bucket: Bucket) -> Review:
    return review(bucket_settings.for_bucket(bucket).texts.get("policy", ""), bucket=bucket.name)


def badges_by_bucket(buckets: Iterable[Bucket]) -> dict[str, SafeString]:
    """Return badges by the names of buckets; only those with warnings have their settings read."""
    by_scope = {setting_scope(bucket): bucket for bucket in buckets}
    rows = Register.objects.filter(scope__in=by_scope, name="policy", is_deleted=False)
    return {
        by_scope[scope].name: warning_badge([review_bucket_policy(by_scope[scope])])
        for scope, value in rows.values_list("scope", "value")
        if value and review(value["text"], bucket=by_scope[scope].name).warnings
    }


def warning_notices(found: Review) -> SafeString:
    return format_html_join("", '<div class="notice policy-warning">{}</div>', zip(found.warnings))
