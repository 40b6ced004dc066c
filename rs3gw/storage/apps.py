"""Django application of the object store."""

from django.apps import AppConfig
from django.db.models.signals import post_migrate


class StorageConfig(AppConfig):
    name = "rs3gw.storage"
    label = "storage"
    verbose_name = "Storage"

    def ready(self) -> None:
        from rs3gw.common.postgresql import commit_markers
        from rs3gw.storage import checks, usage_recount  # noqa: F401  (registers the system check)
        from rs3gw.storage.disks import disk_totals

        post_migrate.connect(commit_markers.create_sequence, sender=self)
        post_migrate.connect(disk_totals.install_triggers, sender=self)
        post_migrate.connect(usage_recount.install_triggers, sender=self)
