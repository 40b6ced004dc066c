"""Django app of the cluster."""

from django.apps import AppConfig


class ClusterAppConfig(AppConfig):
    name = "cluster"
    verbose_name = "Cluster"

    def ready(self) -> None:
        from cluster import checks  # noqa: F401  (registers the system checks)
