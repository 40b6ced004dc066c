"""Teams and their members for tests."""

from django.test import Client

from rs3gw.people import services
from rs3gw.people.core.roles import Role, TeamRole
from rs3gw.s3.accounts import users

PASSWORD = "a member's password"


def make_member(name, **roles):
    """Return a new member, as in `make_member("ada", blue="owner")`; missing accounts are made."""
    for account in roles:
        if users.find_user(account) is None:
            users.create_user(user_id=account)
    person = services.make_person(username=name, role=Role.MEMBER, password=PASSWORD)
    services.set_accounts(person, {account: TeamRole(role) for account, role in roles.items()})
    return person


def logged_in(person):
    """Return a client for the admin and the REST API."""
    client = Client()
    client.force_login(person)
    return client
