"""Without a bind address the cluster port listens where the node advertises it, or says why not."""

import socket

import pytest

from cluster import checks, cluster_port
from cluster.errors import PeerUnreachable
from cluster.services import join_tokens
from cluster.transport import PeerClient
from replication.regions.connections import pairing
from rs3gw.common.errors import Rs3gwError
from rs3gw.server import web_process
from tests.helpers.servers import free_port

# Reserved for documentation, so no machine has it. The tests only try to bind it.
ELSEWHERE = "192.0.2.1"


@pytest.fixture(autouse=True)
def names(settings, monkeypatch):
    """Default settings, and the host names that resolve."""
    settings.RS3GW_CLUSTER_BIND_ADDR, settings.RS3GW_CLUSTER_SEED_NODES = "127.0.0.1:9001", []
    settings.RS3GW_HAS_BIND_ADDR = settings.RS3GW_HAS_CLUSTER_PORT = False
    known = {"debian": ["127.0.1.1"], "two": [ELSEWHERE, "127.0.0.2"], "127.0.0.1": ["127.0.0.1"]}
    known |= {"tunnel": ["127.0.0.1"]}
    real = socket.getaddrinfo

    def resolve(host, *arguments, **options):
        if host not in known:
            raise socket.gaierror
        return [found for one in known[host] for found in numeric(one, *arguments, **options)]

    def numeric(host, *arguments, **options):
        if host == ELSEWHERE:
            return [(socket.AF_INET, socket.SOCK_STREAM, 0, "", (host, 0))]
        return real(host, *arguments, **options)

    monkeypatch.setattr(socket, "getaddrinfo", resolve)


def addresses():
    return [str(address) for address in cluster_port.listening().addresses]


def warnings():
    return {problem.id: problem.msg for problem in checks.check_addresses(None)}


@pytest.mark.parametrize(
    ("advertised", "added", "reason"),
    [
        ("127.0.0.1:9001", [], ""),
        ("127.0.0.2:9001", ["127.0.0.2:9001"], ""),
        ("127.0.0.2:7000", ["127.0.0.2:7000"], ""),
        ("two:9001", ["127.0.0.2:9001"], "resolves to 127.0.0.2"),
        ("debian:9001", ["127.0.1.1:9001"], "resolves to 127.0.1.1"),
        (f"{ELSEWHERE}:9001", [], "no address of this machine"),
        ("[2001:db8::1]:9001", [], "no address of this machine"),
        ("unknown:9001", [], "no address of this machine"),
    ],
)
def test_port_listens_on_loopback_and_on_what_it_advertises(settings, advertised, added, reason):
    settings.RS3GW_CLUSTER_ADVERTISE_ADDR = advertised

    assert addresses() == ["127.0.0.1:9001", *added]
    assert list(warnings()) == (["cluster.W002"] if reason else [])
    assert reason in warnings().get("cluster.W002", "")


def test_name_of_loopback_also_listens_on_the_route_to_the_seeds(settings):
    settings.RS3GW_CLUSTER_ADVERTISE_ADDR = "debian:7000"
    settings.RS3GW_CLUSTER_SEED_NODES = ["127.0.0.1:9"]

    assert addresses() == ["127.0.0.1:9001", "127.0.1.1:7000", "127.0.0.1:7000"]


def test_advertised_wildcard_opens_nothing(settings):
    settings.RS3GW_CLUSTER_ADVERTISE_ADDR = "0.0.0.0:9001"

    assert addresses() == ["127.0.0.1:9001"]


def test_bind_address_that_is_set_decides_alone(settings):
    settings.RS3GW_HAS_BIND_ADDR, settings.RS3GW_CLUSTER_ADVERTISE_ADDR = True, "two:9001"
    assert addresses() == ["127.0.0.1:9001"]
    assert "RS3GW_BIND_ADDR" in warnings()["cluster.W002"]

    settings.RS3GW_CLUSTER_BIND_ADDR = "0.0.0.0:19001"
    assert not warnings()


def test_cluster_port_that_is_set_wins_over_the_advertised_one(settings):
    settings.RS3GW_HAS_CLUSTER_PORT, settings.RS3GW_CLUSTER_ADVERTISE_ADDR = True, "127.0.0.2:7000"

    assert addresses() == ["127.0.0.1:9001", "127.0.0.2:9001"]
    assert list(warnings()) == ["cluster.W003"]


def test_advertised_address_is_opened_unless_a_proxy_has_it(settings, caplog):
    port = free_port()
    settings.RS3GW_BIND_ADDR, settings.RS3GW_CLUSTER_BIND_ADDR = "127.0.0.1:0", f"127.0.0.1:{port}"
    settings.RS3GW_CLUSTER_ADVERTISE_ADDR = f"127.0.0.2:{port}"

    def open_ports():
        server = web_process.open_ports(None)
        server.close()
        return [listener.port for listener in server.listeners[1:]]

    assert open_ports() == [port, port]
    with socket.create_server(("127.0.0.2", port)):
        assert open_ports() == [port]
    assert f"cannot listen on 127.0.0.2:{port}" in caplog.text


@pytest.mark.parametrize(
    ("advertised", "advice"),
    [("127.0.0.1:9001", "`rs3gw check`"), (f"{ELSEWHERE}:9001", "BIND_ADDR=0.0.0.0:9001")],
)
def test_refused_connection_does_not_blame_the_firewall(settings, advertised, advice):
    settings.RS3GW_CLUSTER_ADVERTISE_ADDR = advertised
    with pytest.raises(PeerUnreachable) as raised:
        PeerClient("127.0.0.1:9").request("GET", "/_cluster/ping")

    assert advice in raised.value.advice
    assert "firewall" not in raised.value.message


@pytest.fixture(params=["pairing", "join"])
def make_token(request, seeded):
    seeded()
    if request.param == "pairing":
        return pairing.invite_region
    return lambda: join_tokens.create(lifetime_seconds=600, author="ann")


@pytest.mark.parametrize(
    ("changed", "advice"),
    [
        ({"RS3GW_CLUSTER_ENABLED": False}, "closed.*RS3GW_CLUSTER_ENABLED=true"),
        ({"RS3GW_CLUSTER_ADVERTISE_ADDR": "0.0.0.0:9001"}, "Set RS3GW_CLUSTER_ADVERTISE_ADDR"),
        ({"RS3GW_CLUSTER_ADVERTISE_ADDR": "unknown:9001"}, "loopback.*BIND_ADDR=0.0.0.0:9001"),
        ({"RS3GW_CLUSTER_ADVERTISE_ADDR": "127.0.0.1:9"}, "cluster port is 9001. Nothing answers"),
    ],
)
def test_no_token_is_made_for_a_port_that_nobody_reaches(settings, make_token, changed, advice):
    for name, value in {"RS3GW_HAS_BIND_ADDR": True, **changed}.items():
        setattr(settings, name, value)

    with pytest.raises(Rs3gwError, match=advice):
        make_token()


def test_own_port_on_loopback_is_not_taken_for_a_proxy(settings, make_token):
    with socket.create_server(("127.0.1.1", 0)) as own_port:
        settings.RS3GW_CLUSTER_ADVERTISE_ADDR = f"debian:{own_port.getsockname()[1]}"
        with pytest.raises(Rs3gwError, match=r"resolves to 127\.0\.1\.1"):
            make_token()


def test_tokens_are_made_for_this_machine_and_behind_a_tunnel(settings, make_token):
    settings.RS3GW_HAS_BIND_ADDR, settings.RS3GW_CLUSTER_ADVERTISE_ADDR = True, "127.0.0.1:9001"
    assert make_token()

    with socket.create_server(("127.0.0.1", 0)) as tunnel:
        settings.RS3GW_CLUSTER_ADVERTISE_ADDR = f"tunnel:{tunnel.getsockname()[1]}"
        assert make_token()


def test_token_with_a_loopback_address_is_explained_where_it_is_used():
    client = PeerClient("127.0.0.1:9", scope="invite:1", secret="s" * 40)
    with pytest.raises(PeerUnreachable, match=r"loopback address.*RS3GW_CLUSTER_ADVERTISE_ADDR"):
        client.request("GET", "/_cluster/ping")
