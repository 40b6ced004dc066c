"""Django app of the cluster."""

from django.apps import AppConfig
from django.core.signals import setting_changed


class ClusterAppConfig(AppConfig):
    name = "cluster"
    verbose_name = "Cluster"

    def ready(self) -> None:
        from cluster import certificates, checks, conf, selectors
        from cluster.services import worker_memory

        assert checks.check_addresses
        for forget in (conf.forget, certificates.forget, selectors.forget, worker_memory.forget):
            setting_changed.connect(forget)
