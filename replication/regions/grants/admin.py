"""The table of grants on the pages of an account and of a region."""

from django.urls import reverse
from django.utils.html import format_html
from django.utils.safestring import SafeString

from replication.models import ReplicationGrant
from replication.regions.agreed import grant_rows
from replication.regions.grants import services
from rs3gw.common.web import row_ids
from rs3gw.common.web.admin import table, truncated_cell

NOTHING_GRANTED = {
    "account": "None. This team cannot set up replication through S3.",
    "region": "None. Only the team root can name this region in PutBucketReplication.",
}


def grants_table(of: str, name: str) -> SafeString:
    """Return the grants `of` an "account" or a "region", each with a link to its page."""
    other = "region" if of == "account" else "account"
    rows = [
        (
            _link(grant, getattr(grant, other)),
            truncated_cell(buckets_text(grant), 400),
            origin_text(grant),
        )
        for grant in grant_rows.grants().filter(**{of: name})
    ]
    head = [other.capitalize(), "Buckets that it may name", "Granted"]
    return table(head, rows, NOTHING_GRANTED[of])


def _link(grant: ReplicationGrant, text: str) -> SafeString:
    url = reverse("admin:replication_replicationgrant_change", args=[row_ids.id_of(grant)])
    return format_html('<a href="{}">{}</a>', url, text)


def buckets_text(grant: ReplicationGrant) -> str:
    if not services.is_s3_endpoint_grant(grant):
        return "Its own, new ones, and those opened to it there"
    named = ", ".join(sorted({*grant.buckets, *services.claimed_buckets(grant)}))
    return f"{named}, and new ones" if named else "New ones"


def origin_text(grant: ReplicationGrant) -> str:
    origin = "by the upgrade" if grant.is_from_upgrade else f"by {grant.granted_by or 'a program'}"
    return f"{grant.granted_at:%Y-%m-%d} {origin}"
