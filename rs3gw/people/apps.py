"""Django app of people."""

from django.apps import AppConfig
from django.db.models.signals import post_migrate


class PeopleConfig(AppConfig):
    name = "rs3gw.people"
    label = "people"
    verbose_name = "People"

    def ready(self) -> None:
        from rs3gw.people import services

        post_migrate.connect(services.sync_role_permissions, dispatch_uid="people-roles")
