"""System checks of cluster settings that contradict each other."""

from typing import Any

from django.conf import settings
from django.core.checks import CheckMessage, Error, Warning, register

from cluster import cluster_port, conf


@register("cluster")
def check_addresses(app_configs: Any, **_: Any) -> list[CheckMessage]:
    if not settings.RS3GW_CLUSTER_ENABLED:
        return []
    advertised = settings.RS3GW_CLUSTER_ADVERTISE_ADDR
    problems: list[CheckMessage] = []
    if conf.host_of(advertised) in conf.UNSPECIFIED_HOSTS:
        problems.append(
            Error(
                f"RS3GW_CLUSTER_ADVERTISE_ADDR={advertised} is not an address that other nodes "
                "can connect to.",
                hint="Give the host name or address under which the other nodes reach this one.",
                id="cluster.E001",
            )
        )
    remote_hosts = conf.remote_seed_hosts(advertised, settings.RS3GW_CLUSTER_SEED_NODES)
    if remote_hosts:
        problems.append(
            Warning(
                f"RS3GW_CLUSTER_ADVERTISE_ADDR={advertised} is a loopback address, but these seed "
                f"nodes are on other machines: {', '.join(remote_hosts)}.",
                hint="The other nodes will not be able to reach this one.",
                id="cluster.W001",
            )
        )
    listening = cluster_port.listening()
    if problem := listening.loopback_problem():
        problems.append(Warning(problem, hint=listening.advice(), id="cluster.W002"))
    elif problem := listening.port_problem():
        hint = "Unless a proxy or tunnel forwards one port to the other, give both the same number."
        problems.append(Warning(problem, hint=hint, id="cluster.W003"))
    return problems
