"""Django app of named encryption keys."""

from django.apps import AppConfig
from django.db.models.signals import post_save


class KmsConfig(AppConfig):
    name = "rs3gw.kms"

    def ready(self) -> None:
        from django.contrib.auth.models import User

        from rs3gw.kms import former_admins

        post_save.connect(former_admins.end_consents, sender=User)
