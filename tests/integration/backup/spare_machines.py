"""Turns the node of a test into a spare machine, and logs in to it."""

from django.contrib.auth import get_user_model
from django.test import Client

from rs3gw.common import identity, process_state
from rs3gw.people import services as people
from rs3gw.people.core.roles import Role


def logged_in(role=Role.ADMIN):
    person = get_user_model().objects.create_user(role.value, is_staff=True)
    people.change_person(person, role=role)
    (client := Client()).force_login(person)
    return client


def move_to_spare_machine(settings, disks=()):
    identity.path().unlink()
    (settings.RS3GW_DATA_DIR / "disks.json").unlink()
    settings.RS3GW_BODY_DIRS = list(disks)
    process_state.reset()
