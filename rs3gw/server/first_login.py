"""Creates the first login of a new region's admin."""

import logging
import secrets

from django.conf import settings
from django.contrib.auth import get_user_model
from django.contrib.auth.hashers import make_password

from cluster import conf as cluster_conf
from cluster import last_members
from rs3gw.common.crypto import secretbox
from rs3gw.common.environment import join_grant
from rs3gw.people.password_hasher import hash_random_password

logger = logging.getLogger(__name__)
ADMIN_USER = "admin"


def ensure_admin() -> tuple[str, str]:
    """Create the admin that the settings name; by default, one with a random password.

    Returns the name ("" if no admin was created), and the password if it was generated.
    """
    name, password = settings.RS3GW_INIT_ADMIN_USER, settings.RS3GW_INIT_ADMIN_PASSWORD
    users = get_user_model().objects
    generated = ""
    has_people = users.exists() or _has_a_region()
    if not name and settings.RS3GW_HAS_OWN_KEY and not has_people:
        name, password = ADMIN_USER, (generated := secrets.token_urlsafe(12))
    if not name or not password:
        return "", ""
    if existing := users.filter(username=name).first():
        if not existing.check_password(password):
            logger.info(
                "%s has a password other than RS3GW_INIT_ADMIN_PASSWORD, which only applies to a "
                "new user; `rs3gw changepassword %s` sets one",
                name,
                name,
            )
        return "", ""
    # The same settings give the same hash on all nodes, so they recognise the same user.
    secret = settings.RS3GW_CLUSTER_SECRET
    salt = secretbox.derive_key(secret, f"first-admin/{name}").hex()[:32] if secret else None
    hashed = hash_random_password(password) if generated else make_password(password, salt)
    fields = {"password": hashed, "is_staff": True, "is_superuser": True}
    # Hashing takes a while, and the worker may have received this user from the region meanwhile.
    _, is_new = users.get_or_create(username=name, defaults=fields)
    return (str(name), generated) if is_new else ("", "")


def _has_a_region() -> bool:
    """Return whether this node gets its people from members that it has met before."""
    has_met_members = cluster_conf.is_enabled() and bool(last_members.addresses())
    return has_met_members or join_grant.exists(settings.RS3GW_DATA_DIR)
