"""Django application of the S3 endpoint."""

from django.apps import AppConfig
from django.db.models.signals import post_migrate


class S3Config(AppConfig):
    """The S3 endpoint and its access keys."""

    name = "rs3gw.s3"
    label = "s3"
    verbose_name = "S3"

    def ready(self) -> None:
        from rs3gw.s3.lifecycle import key_triggers
        from rs3gw.s3.tiers import body_notes

        post_migrate.connect(key_triggers.install, sender=self)
        post_migrate.connect(body_notes.install_triggers, sender=self)
