"""Buckets, objects, users and access keys in the search of the top bar."""

from collections.abc import Iterator

from replication.regions.failover import bucket_copies
from rs3gw.common.web.admin import trace_url
from rs3gw.common.web.search import HITS_MAX, Hit, register_finder
from rs3gw.people import current_login, members
from rs3gw.s3.accounts.access_keys import find_key
from rs3gw.s3.accounts.users import list_users
from rs3gw.s3.admin.addresses import admin_url
from rs3gw.s3.core.name_checks import KEY_BYTES_MAX
from rs3gw.s3.member_access import current_actor
from rs3gw.storage import listing, selectors

SCHEME = "s3://"


@register_finder("Buckets", icon="bucket", right="storage.view_bucket", rank=10, knows_members=True)
def search_buckets(text: str) -> Iterator[Hit]:
    user = current_login.person()
    owners = members.accounts_of(user) if members.is_member(user) else None
    buckets = selectors.search_buckets(
        text.removeprefix(SCHEME).rstrip("/"), limit=HITS_MAX, owners=owners
    )
    copies = bucket_copies.statuses_by_name(buckets)
    for bucket in buckets:
        note = copies[bucket.name].label if bucket.name in copies else ""
        yield Hit(title=bucket.name, url=admin_url("browse", bucket=bucket.name), note=note)


@register_finder(
    "Objects", icon="object", right="storage.view_objectversion", rank=20, knows_members=True
)
def search_objects(text: str) -> Iterator[Hit]:
    """Find objects by `bucket/prefix`; offer to trace a key that does not exist."""
    name, slash, prefix = text.removeprefix(SCHEME).partition("/")
    bucket = selectors.find_bucket(name) if slash and prefix else None
    if bucket is None or len(prefix.encode("utf-8", "replace")) > KEY_BYTES_MAX:
        return
    actor = current_actor()
    try:
        is_visible = actor.listing_filter(bucket, prefix)
    except members.NotForMember:
        return
    page = listing.list_keys(
        bucket=bucket, prefix=prefix, max_keys=HITS_MAX - 1, is_visible=is_visible
    )
    keys = [entry.key for entry in page.entries]
    copy = bucket_copies.copy_status(bucket)
    for key in keys:
        yield Hit(
            title=f"{name}/{key}",
            url=admin_url("object", bucket=name, key=key),
            note=f"in a {copy.label}" if copy else "",
            more=None if actor.member_id else ("Trace", trace_url(name, key)),
        )
    if prefix not in keys and not actor.member_id:
        url = trace_url(name, prefix)
        yield Hit(
            title=f"{name}/{prefix}", url=url, note="Trace the object to see why it is not here"
        )


@register_finder("Users and access keys", icon="key", right="s3.view_s3user", rank=60)
def search_users(text: str) -> Iterator[Hit]:
    """Find users by name, id, e-mail address or access key."""
    summaries, _ = list_users(find=text, limit=HITS_MAX)
    is_key = find_key(text) is not None
    for summary in summaries:
        user = summary.user
        yield Hit(
            title=user.display_name or user.user_id,
            url=admin_url("access-user", user=user.user_id),
            note=f"has the key {text}" if is_key else user.user_id,
        )
