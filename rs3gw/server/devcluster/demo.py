"""Turns a development cluster into the demo: its settings, its samples and a first comparison."""

import os
import shlex
from collections import Counter
from collections.abc import Callable, Iterator
from pathlib import Path

import requests
from botocore.exceptions import BotoCoreError, ClientError

from rs3gw.common import clock
from rs3gw.server.devcluster import activation, samples
from rs3gw.server.devcluster.node_requests import call
from rs3gw.server.devcluster.state import DevClusterError, State, save

SETTINGS = {
    # With the default intervals, `rs3gw sync` has no evidence for the first hours.
    "RS3GW_CANARY_INTERVAL": "10s",
    "RS3GW_COMPARE_INTERVAL": "5m",
    # Nothing rotates the logs, and the continuous writes would add lines without end.
    "RS3GW_LOG_LEVEL": "warning",
    # The demo listens on this machine only, and a first `curl` should work.
    "RS3GW_PUBLIC_STATUS": "true",
}
FIRST_SYNC_SECONDS = 120.0
# Shorter, because somebody may have paused replication on purpose.
LATER_SYNC_SECONDS = 20.0
POLL_SECONDS = 1.0
ERROR_CHARS_MAX = 1000


def configure(state: State) -> None:
    """Give the nodes the demo's settings. No region is asked for more copies than it has nodes."""
    sizes = Counter(node["region"] for node in state["nodes"])
    for node in state["nodes"]:
        copies = min(int(node["env"]["RS3GW_REPLICATION_FACTOR"]), sizes[node["region"]])
        node["env"] = SETTINGS | node["env"] | {"RS3GW_REPLICATION_FACTOR": str(copies)}


def prepare(state: State, directory: Path, report: Callable[[str], None]) -> None:
    """Create the samples once, write the scripts for shells, and wait until all nodes agree."""
    # If the demo is killed meanwhile, its next start must know that the regions are paired.
    save(directory, state)
    is_new = not state.get("has_samples")
    try:
        if is_new:
            report("Creating sample buckets, a user, a mirror and a rule ...")
            samples.create(state)
            state["has_samples"] = True
        activation.write(state, directory)
    except (requests.RequestException, BotoCoreError, ClientError) as error:
        response = getattr(getattr(error, "response", None), "text", "")[:ERROR_CHARS_MAX]
        raise DevClusterError(
            f"the samples cannot be created: {error} {response}\n"
            f"Try again, or delete {directory} to start with empty nodes."
        ) from None
    finally:
        save(directory, state)
    report("Checking that all nodes and regions have the same data ...")
    if not _compare(state, FIRST_SYNC_SECONDS if is_new else LATER_SYNC_SECONDS):
        report("That is not confirmed yet; `rs3gw sync` shows what is missing.")


def _compare(state: State, seconds: float) -> bool:
    """Compare the nodes of each region; return whether all links are in sync within the time.

    Regions are compared automatically.
    """
    deadline = clock.monotonic() + seconds
    sizes = Counter(node["region"] for node in state["nodes"])
    try:
        for node in state["nodes"]:
            if sizes[node["region"]] > 1:
                call(state, node, "POST", "/api/comparisons/", {})
        for node in state["nodes"]:
            while not all(
                link["is_in_sync"]
                for link in call(state, node, "GET", "/api/cluster/sync").json()["links"]
            ):
                if clock.monotonic() > deadline:
                    return False
                clock.sleep(POLL_SECONDS)
    except requests.RequestException:
        return False
    return True


def instructions(state: State, directory: Path) -> Iterator[str]:
    """Yield the lines that say how to use the demo from a shell."""
    suffix = ".fish" if os.environ.get("SHELL", "").endswith("fish") else ""
    (_, main), *others = (
        (region, shlex.quote(f"{script}{suffix}"))
        for region, script in activation.scripts(state, directory).items()
    )
    yield "To use aws and rs3gw with the demo, paste this line into another terminal:\n"
    yield f"\n  source {main}\n\n"
    for region, script in others:
        yield f"For {region} instead: source {script}"
    if not activation.has_aws(directory):
        yield "aws is not installed. Install it with `pipx install awscli`, or use any S3 client."
