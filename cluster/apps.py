"""Django app of the cluster."""

from django.apps import AppConfig
from django.core.signals import setting_changed


class ClusterAppConfig(AppConfig):
    name = "cluster"
    verbose_name = "Cluster"

    def ready(self) -> None:
        from cluster import certificates, checks, conf, selectors
        from cluster.peer import auth, join_requests
        from cluster.services import (
            disk_space,
            hooks,
            reachability,
            removal,
            secret_rotation,
            token_admission,
            tokens,
            worker_memory,
        )
        from cluster.signals import refused_as_removed

        assert checks.check_addresses
        for module in (removal, reachability, disk_space, tokens, secret_rotation):
            hooks.gossip_sections[module.SECTION] = (module.produce, module.consume)
        auth.register_scope_secret(join_requests.SCOPE, token_admission.keys_for)
        refused_as_removed.connect(removal.notice_refusal, dispatch_uid="cluster-fencing")
        for forget in (conf.forget, certificates.forget, selectors.forget, worker_memory.forget):
            setting_changed.connect(forget)
