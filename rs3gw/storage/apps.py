"""Django application of the object store."""

from django.apps import AppConfig


class StorageConfig(AppConfig):
    name = "rs3gw.storage"
    label = "storage"
    verbose_name = "Storage"

    def ready(self) -> None:
        from rs3gw.storage import checks  # noqa: F401  (registers the system check)
