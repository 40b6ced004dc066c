"""What the forms of teams and invitations have in common."""

from collections.abc import Iterator
from contextlib import contextmanager

from django import forms
from django.http import Http404, HttpRequest

from rs3gw.common.errors import Rs3gwError
from rs3gw.people.core.roles import TeamRole
from rs3gw.teams import services

ROLE_CHOICES = [
    (TeamRole.READER, "Reader: finds, downloads and shares files"),
    (TeamRole.WRITER, "Writer: also creates buckets, and uploads and deletes files"),
    (TeamRole.OWNER, "Owner: also manages settings, rules and members"),
]


def role_field() -> forms.ChoiceField:
    return forms.ChoiceField(
        choices=ROLE_CHOICES, widget=forms.RadioSelect, initial=TeamRole.WRITER
    )


def requested_team(request: HttpRequest) -> str:
    """Return the team that the address names, if the person may see it."""
    team = request.GET.get("team", "")
    try:
        services.require_visible(team, request.user)
    except services.NoSuchTeam:
        raise Http404 from None
    return team


@contextmanager
def errors_in(form: forms.Form) -> Iterator[None]:
    """Leave the block at an `Rs3gwError`, and show it at its field or above the form."""
    try:
        yield
    except Rs3gwError as error:
        field = getattr(error, "field", None)
        form.add_error(field if field in form.fields else None, error.message)
