"""Shows the warnings about stored policies in the admin."""

from collections.abc import Iterable

from django.utils.html import format_html_join
from django.utils.safestring import SafeString

from replication.log import registers
from rs3gw.common.web.admin import badge
from rs3gw.s3 import bucket_settings
from rs3gw.s3.core.policies.review import Review, review
from rs3gw.s3.models import S3User
from rs3gw.storage.models import Bucket


def warning_badge(reviews: Iterable[Review]) -> SafeString:
    """Return one badge for a row's policies; nothing if they have no warning."""
    found = [one for one in reviews if one.warnings]
    if any(one.never_matches for one in found):
        return badge("A statement never matches", "warn")
    return badge("Policy warning", "warn") if found else SafeString()


def about_inline_policies(user: S3User) -> list[str]:
    if user.is_account() and user.policies:
        return [
            "An inline policy of a team has no effect. Give it to a user or a key of the team, or "
            "write a bucket policy."
        ]
    return [
        f"Inline policy {name}. {warning}"
        for name, text in sorted(user.policies.items())
        for warning in review(text).warnings
    ]


def review_bucket_policy(bucket: Bucket) -> Review:
    return review(bucket_settings.for_bucket(bucket).texts.get("policy", ""), bucket=bucket.name)


def badges_by_bucket(buckets: Iterable[Bucket]) -> dict[str, SafeString]:
    """Return badges by the names of buckets; only those with warnings have their settings read."""
    by_part = {str(bucket.incarnation): bucket for bucket in buckets}
    writes = registers.settings_of(*by_part.values()).current(name="policy")
    policies = ((by_part[one.part], one.value) for one in writes)
    return {
        bucket.name: warning_badge([review_bucket_policy(bucket)])
        for bucket, value in policies
        if value and review(value["text"], bucket=bucket.name).warnings
    }


def warning_notices(found: Review) -> SafeString:
    return format_html_join("", '<div class="notice policy-warning">{}</div>', zip(found.warnings))
