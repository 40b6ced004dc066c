"""Mirrored sites with TLS gain and lose nodes, and change their mode."""

import shutil
import subprocess
import sys

import pytest

from rs3gw.server.devcluster import dev_authority
from tests.helpers.line.lines import FAR
from tests.helpers.line.sites import START_SECONDS, create_bucket, wait_until_mirrored
from tests.helpers.nodes.cluster import MANAGE, wait_until
from tests.helpers.nodes.tapped_nodes import BUCKET, TappedNodes, refuses_plain, restart, write


@pytest.fixture
def net():
    with TappedNodes() as made:
        yield made


def start_mirror(net, near_mode, far_mode):
    near, far = net.start("near", near_mode), net.start("far", far_mode, side=FAR)
    near.wait_until_ready()
    far.wait_until_ready()
    create_bucket(near, BUCKET)
    near.mirror_to(far)
    wait_until_mirrored(near, far, BUCKET)
    return near, far


def join(net, name, mode, seed):
    token = seed.api("POST", "/api/cluster/join-tokens", {"is_preapproved": True})["token"]
    return net.start(name, mode, seed=seed, token=token)


def wait_for_log(node, text):
    wait_until(lambda: text in (node.directory / "log").read_text(), START_SECONDS, text)


def run(node, *words, given=""):
    command = [sys.executable, MANAGE, *words]
    return subprocess.check_output(command, env=node.env, input=given, text=True, timeout=300)


def test_later_node_outlives_the_first_which_is_shut_out(net):
    first, far = start_mirror(net, "auto", "auto")
    later = join(net, "later", "auto", first)
    later.wait_until_ready()
    write(later)
    assert not any(tap.seen(tls=False) for tap in net.taps)

    first.kill()
    path = "/api/cluster/nodes/near"
    wait_until(lambda: later.api("GET", path)["state"] == "failed", START_SECONDS, "it has failed")
    later.api("POST", f"{path}/leave", {"is_forced": True})
    first.start()
    wait_for_log(first, "was removed from the cluster")
    run(first, "join")
    wait_for_log(first, "cluster secret that was replaced")
    assert not net.seen_during_write(later, [far])[0]

    run(first, "cluster_secret", "take", given=run(later, "cluster_secret", "export"))
    first.wait_until_ready()
    assert not net.seen_during_write(later, [first, far])[0]


def test_site_is_restored_at_another_address_and_then_goes_back_to_plain(net):
    near, far = start_mirror(net, "auto", "auto")
    wait_for_log(refused := join(net, "plain", "off", near), "This region accepts only TLS")
    # It would go on asking without TLS.
    refused.kill()
    (near.directory / "key").write_text("k" * 64)
    backup = [near.directory / "backup", "--key-file", near.directory / "key"]
    run(near, "backup", "create", *backup)
    near.kill()
    shutil.rmtree(near.data_dir)
    near.env["RS3GW_CLUSTER_ADVERTISE_ADDR"] = net.forward(None, near.port + 1)
    run(near, "backup", "restore", *backup)
    run(near, "confirm", "--yes")
    near.start()
    near.wait_until_ready()
    assert not net.seen_during_write(near, [far])[0]
    wait_until(lambda: refuses_plain(far, "pair:us-east-1"), START_SECONDS, "TLS is required")

    restart(near, "auto-optional")
    wait_until(lambda: not refuses_plain(far, "pair:us-east-1"), START_SECONDS, "plain is allowed")
    restart(near, "off")
    assert net.seen_during_write(near, [far])[0]


def test_node_and_site_join_a_plain_region_whose_mirror_survives_an_own_authority(net):
    near, far = start_mirror(net, "off", "auto")
    later = join(net, "later", "auto", near)
    later.wait_until_ready()
    net.seen_during_write(later, [near, far])

    dev_authority.make(far.directory / "tls", [("eu-west-1", "far")])
    far.env["RS3GW_CLUSTER_TLS_DIR"] = str(far.directory / "tls" / "far")
    restart(far, "require")
    net.seen_during_write(later, [far])
    later.kill()
    net.seen_during_write(near, [far])
