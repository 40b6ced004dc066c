"""Creates the first login of a new region's admin."""

import logging
import secrets
from contextlib import suppress

from django.conf import settings
from django.contrib.auth import get_user_model
from django.contrib.auth.hashers import make_password
from django.db import DatabaseError

from cluster import conf as cluster_conf
from cluster import last_members
from replication.log.writes import write_modes
from rs3gw.common.crypto import secretbox
from rs3gw.common.environment import join_grant
from rs3gw.common.errors import Rs3gwError
from rs3gw.people.password_hasher import hash_random_password
from rs3gw.s3.accounts import first_credentials
from rs3gw.s3.accounts.core.first_creator import Credential
from rs3gw.shared_people import people_registers

logger = logging.getLogger(__name__)
ADMIN_USER = "admin"


def ensure_admin() -> tuple[str, str]:
    """Create the admin that the settings name; by default, one with a random password.

    A node with seeds cannot know yet whether its region has people. It leaves the random password
    to `awaited_credentials`, which asks the other nodes.

    Returns the name ("" if no admin was created), and the password if it was generated.
    """
    name, password = settings.RS3GW_INIT_ADMIN_USER, settings.RS3GW_INIT_ADMIN_PASSWORD
    users = get_user_model().objects
    if not name and settings.RS3GW_HAS_OWN_KEY and not users.exists():
        return _ensure_generated_admin()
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
    return (str(name), "") if _create_admin(name, make_password(password, salt)) else ("", "")


def _ensure_generated_admin() -> tuple[str, str]:
    if join_grant.exists(settings.RS3GW_DATA_DIR):
        return "", ""
    if cluster_conf.is_enabled() and cluster_conf.cluster_config().other_seeds():
        first_credentials.begin_waiting(Credential.LOGIN)
        logger.info("once the nodes have met, `rs3gw serve` says where the region's login is")
        return "", ""
    if cluster_conf.is_enabled() and last_members.addresses():
        return "", ""
    first_credentials.record_creation(Credential.LOGIN)
    password = _create_generated_admin()
    return (ADMIN_USER, password) if password else ("", "")


def create_awaited() -> str:
    """Create the admin of a new region whose nodes have chosen this one; return lines to print."""
    if not (password := _create_generated_admin()):
        return ""
    # If this fails, the worker shares the admin a few seconds later.
    with suppress(Rs3gwError, DatabaseError):
        for event in people_registers.publish_changes():
            write_modes.wait_for_members(event)
    scheme = "https" if settings.RS3GW_TLS_CERT else "http"
    url = f"{scheme}://{settings.RS3GW_BIND_ADDR}/admin/"
    return f"admin {url}\nuser {ADMIN_USER} password {password}"


def _create_generated_admin() -> str:
    """Create `admin` with a random password and return that; "" if the user exists."""
    password = secrets.token_urlsafe(12)
    return password if _create_admin(ADMIN_USER, hash_random_password(password)) else ""


def _create_admin(name: str, hashed_password: str) -> bool:
    fields = {"password": hashed_password, "is_staff": True, "is_superuser": True}
    # Hashing takes a while, and the worker may have received this user from the region meanwhile.
    _, is_new = get_user_model().objects.get_or_create(username=name, defaults=fields)
    return bool(is_new)
