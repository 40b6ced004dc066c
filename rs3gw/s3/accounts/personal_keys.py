"""The access keys that members make for themselves; they belong to their memberships."""

from typing import Any

from django.db.models import QuerySet

from cluster import selectors as cluster
from rs3gw.people import members, sources
from rs3gw.s3.accounts import access_keys, key_sources, memberships, users
from rs3gw.s3.accounts.access_keys import AccessKeyError
from rs3gw.s3.accounts.core import member_users
from rs3gw.s3.models import AccessKey

KEYS_MAX = 50
LINKS = "Links"


def accounts_by_owner(person: Any) -> dict[str, str]:
    return {memberships.user_id_of(person, name): name for name in members.accounts_of(person)}


def keys_of(person: Any) -> QuerySet[AccessKey]:
    return AccessKey.objects.filter(owner__in=accounts_by_owner(person))


def owner_of_new_key(person: Any, account: str) -> str:
    """Return the user for a member's next key; the account may be "" if they have only one."""
    accounts = accounts_by_owner(person)
    owners = [pair[0] for pair in accounts.items() if account in ("", *pair)]
    if not owners:
        raise members.NotForMember("You can create keys only in your own teams.")
    if len(owners) > 1:
        raise AccessKeyError("You are in several teams. Name one of them as the key's owner.")
    memberships.require_enabled(person, accounts[owners[0]])
    if keys_of(person).count() >= KEYS_MAX:
        raise AccessKeyError(f"You have {KEYS_MAX} keys. Delete one first.")
    return owners[0]


def key_for_links(person: Any, account: str, access_key_id: str | None) -> AccessKey:
    """Return the key that signs a member's link: one that they name, or else one made for links."""
    keys = access_keys.usable_keys().filter(owner=memberships.user_id_of(person, account))
    if access_key_id is not None:
        if key := keys.filter(access_key_id=access_key_id).first():
            return key
        raise members.NotForMember("Name one of your own keys in this team, or none.")
    keys = keys.filter(name=LINKS, policy="", ends_at=None).order_by("created_at")
    if key := _first_lasting(keys):
        return key
    # A browser asks for the links of several uploads at once.
    with users.change_lock():
        if key := _first_lasting(keys):
            return key
        owner = owner_of_new_key(person, account)
        return access_keys.create_access_key(
            name=LINKS, owner=owner, is_secret_shown=False, author=person.username
        )[0]


def _first_lasting(keys: QuerySet[AccessKey]) -> AccessKey | None:
    return next(
        (k for k in keys.all() if not key_sources.has_ended(k.access_key_id, k.owner)), None
    )


def delete_ended() -> None:
    """Delete the keys and memberships whose source has ended. They are refused already."""
    ended = sources.all_ended()
    if not ended or cluster.write_refusal_reason():
        return
    for key in AccessKey.objects.filter(access_key_id__in=key_sources.keys_from(ended)):
        access_keys.delete_access_key(key)
    for membership in memberships.all_memberships():
        if sources.of_member(member_users.member_id_in(membership.user_id)) in ended:
            memberships.end(membership)
