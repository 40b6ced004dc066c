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
        hooks.gossip_sections[removal.SECTION] = (removal.produce, removal.consume)
        hooks.gossip_sections[reachability.SECTION] = (reachability.produce, reachability.consume)
        hooks.gossip_sections[disk_space.SECTION] = (disk_space.produce, disk_space.consume)
        hooks.gossip_sections[tokens.SECTION] = (tokens.produce, tokens.consume)
        hooks.gossip_sections[secret_rotation.SECTION] = (
            secret_rotation.produce,
            secret_rotation.consume,
        )
        auth.register_scope_secret(join_requests.SCOPE, token_admission.keys_for)
        refused_as_removed.connect(_on_refused, dispatch_uid="cluster-fencing")
        for forget in (conf.forget, certificates.forget, selectors.forget, worker_memory.forget):
            setting_changed.connect(forget)


def _on_refused(*, body: bytes, **_: object) -> None:
    from cluster.services import removal

    removal.notice_refusal(body)
