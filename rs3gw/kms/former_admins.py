"""Ends an admin's orders to erase keys for good, when they are demoted or blocked."""

from collections.abc import Collection
from typing import Any

from django.contrib.auth.models import User

from rs3gw.kms.key_registers import CONSENTS
from rs3gw.people import sources
from rs3gw.people.models import Person

_RIGHTS = frozenset({"is_active", "is_superuser"})


def end_consents(
    instance: User, *, created: bool, update_fields: Collection[str] | None, **_: Any
) -> None:
    is_admin = instance.is_active and instance.is_superuser
    if created or is_admin or _RIGHTS.isdisjoint(update_fields or _RIGHTS):
        return
    own = Person.objects.filter(user=instance).values_list("login_id", "sign_on_id").first() or ()
    for consent in CONSENTS.read_all().values():
        for author in (consent.get("ordered_by"), consent.get("approved_by")):
            if author and not author["member_id"] and set(own) & set(author["sources"]):
                sources.end(author["sources"][-1])
