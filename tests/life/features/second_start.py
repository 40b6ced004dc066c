"""A second container starts on the drives of a running node, as in a rolling update.

It must not serve for as long as the first one runs. That is no accident for the model, so each
request still has to succeed, and no write may be lost.
"""

import os
import signal
from contextlib import contextmanager, suppress

from tests.life.feature_kit import early_step, episode, only_if, step
from tests.life.features import busy_clients, members, objects
from tests.life.world import http_calls
from tests.life.world.computers import COMMAND_SECONDS, START_SECONDS
from tests.life.world.http_calls import PORT

SECOND_PORT = 9100


@step
def start_twice(life, node, shared):
    """Start a second process with `all` the node's drives, or with its last `disk` only."""
    # After a loss of power, that disk would go to a node that the story does not know.
    only_if(shared == "all" or (node.disks and (node, "power") not in life.accidents))
    variables = _with_only_the_last_disk(life, node) if shared == "disk" else {}
    with _second_process(life, node, variables):
        _require_silence(life, node)


@early_step
def roll_over(life, node):
    """Start a second process with all the node's drives; it serves once the first one is killed."""
    only_if(life.is_calm and not life.procedures)
    with _second_process(life, node, {}) as second:
        _require_silence(life, node)
        waits_for_owner = second.poll() is None and f"at {node.host}:{PORT}" in node.output
        assert waits_for_owner, f"start: the second {node} waits for no owner: {node.output[-800:]}"
        busy_clients.stop_all(life)
        life.disturb()
        node.signal(signal.SIGKILL)
        has_begun = life.wait_until(lambda: _second_serves(node), START_SECONDS)
        assert has_begun, f"start: the second {node} waits for a dead one: {node.output[-800:]}"
    assert node.start(), f"start: {node}: {node.output}"


def _with_only_the_last_disk(life, node):
    """Return the variables of a container that has an anonymous volume for its data directory."""
    folder = node.home / f"anonymous-{life.step_count}"
    return {
        "RS3GW_ENV_FILE": str(node.system.path / "rs3gw.env") if not node.variables else "",
        "RS3GW_DATA_DIR": str(folder),
        "RS3GW_DATABASE_URL": f"sqlite://{folder}/rs3gw.sqlite3",
        "RS3GW_SECRET_KEY": life.rng.randbytes(32).hex(),
        "RS3GW_BODY_DIRS": str(node.disks[-1].path),
    }


@contextmanager
def _second_process(life, node, variables):
    """Run the node's service once more, on other ports, and kill that process at the end."""
    only_if(node.answers and not node.has_last_release and members.is_steady(life, node.site))
    only_if(not {node.system, node.database, *node.disks} & life.accidents.keys())
    only_if(not {node.system, node.database, *node.disks} & life.procedures.keys())
    address = f"{node.host}:{SECOND_PORT}"
    ports = {
        "RS3GW_BIND_ADDR": address,
        "RS3GW_CLUSTER_BIND_ADDR": f"{node.host}:{SECOND_PORT + 1}",
    }
    words = node.service
    if words[0] == "server":
        folders = [variables["RS3GW_DATA_DIR"]] if variables else words[1:-2]
        words = ["server", *folders, "--address", address]
    second = node.launch(words, variables | ports)
    try:
        yield second
    finally:
        with suppress(ProcessLookupError):
            os.killpg(second.pid, signal.SIGKILL)
        second.wait(COMMAND_SECONDS)


def _require_silence(life, node):
    for key in "abd":
        life.wait()
        objects.put(life, node.site.nodes.index(node) + 1, "plain", key, "small")
        # A loss of power that an earlier step has ordered may have freed the drives.
        is_served_twice = _second_serves(node) and node.health("live")
        assert not is_served_twice, f"two owners: a second {node} serves on the same drives"


def _second_serves(node):
    """Return whether the second process judges a request of S3, as it does by refusing this one."""
    return http_calls.send(node.host, "GET", "/plain", port=SECOND_PORT).is_refusal


@episode(weight=3)
def a_node_is_started_twice(lot):
    node = lot.node()
    return [lot.one(f"start_twice {node} all", f"start_twice {node} disk", f"roll_over {node}")]
