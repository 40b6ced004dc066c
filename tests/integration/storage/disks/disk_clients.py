"""A person who is logged in, and `rs3gw disks` as a script runs it."""

import io

from django.contrib.auth import get_user_model
from django.test import Client

from rs3gw.people import services as people
from rs3gw.people.core.roles import Role
from tests.helpers.command_lines import call_rs3gw


def logged_in(role):
    person = get_user_model().objects.create_user(role, is_staff=True)
    people.set_role(person, Role(role))
    client = Client(headers={"Authorization": f"Token {people.make_token(person)[1]}"})
    client.force_login(person)
    return client


def command(*words):
    out = io.StringIO()
    call_rs3gw("disks", *words, stdout=out)
    return out.getvalue()
