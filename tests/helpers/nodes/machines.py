"""Runs the commands of the guide as they are printed there, on pretended machines."""

import os
import re
import shlex
import shutil
import subprocess
import sys
from contextlib import contextmanager
from pathlib import Path

from rs3gw.server.devcluster.node_requests import call
from tests.helpers.nodes.cluster import (
    KEEP,
    MANAGE,
    ROOT,
    DevCluster,
    free_base_port,
    wait_until,
)
from tests.helpers.nodes.demo import user_environment
from tests.helpers.server_process import ServerProcess
from tests.helpers.servers import scratch_directory

HOSTS = {"east-1": "10.0.0.5", "east-2": "10.0.0.6", "east-3": "10.0.0.7"}
HOSTS |= {"west-1": "10.1.0.5", "west-2": "10.1.0.6"}
REGIONS = {"east": "us-east-1", "west": "eu-west-1"}
START_SECONDS = 180
COMMAND_SECONDS = 400
SERVE = "rs3gw serve"
# For releases without `rs3gw setup`.
SETTINGS_BY_HAND = """RS3GW_REGION={region}
RS3GW_BIND_ADDR=127.0.0.1:{port}
RS3GW_CLUSTER_PORT={cluster_port}
RS3GW_CLUSTER_ADVERTISE_ADDR=127.0.0.1:{cluster_port}
RS3GW_CLUSTER_ENABLED=true
RS3GW_REPLICATION_FACTOR=0
RS3GW_CLUSTER_SECRET=the-cluster-secret-of-the-region-{region}
RS3GW_DATA_DIR={folder}/data
"""


def commands_in(page, heading=""):
    """Return the machine and the script of each block of a page, or of one of its sections."""
    text = (ROOT / "docs/guide" / page).read_text()
    if heading:
        text = text.split(f"\n## {heading}")[1].split("\n## ")[0]
    return re.findall(r"```sh\n# (\S+)\n(.*?)```", text, re.DOTALL)


def token_in(printed):
    return re.search(r"rs3gw-(join\.|pair-)\S+", printed)[0]


class Machine:
    """An empty folder with `rs3gw` and `aws` on the path, and ports of its own.

    It knows the addresses of the machines that share `ports`, and uses the login of `first`.
    """

    def __init__(self, name, ports=None, *, first=None, manage=MANAGE):
        self.name, self.port = name, free_base_port(1)
        self._ports = {} if ports is None else ports
        self._ports[name] = self.port
        self.home = scratch_directory("rs3gw-machine-")
        self.folder = self.home / "node"
        self.folder.mkdir()
        self._first = first or self
        self.node = {
            "node_id": name,
            "region": REGIONS[name[:4]],
            "s3_url": f"http://127.0.0.1:{self.port}",
        }
        self._server, self._settings = None, {}
        programs = self.home / "bin"
        programs.mkdir()
        self.install(manage)
        (programs / "aws").symlink_to(Path(sys.executable).with_name("aws"))
        self._env = user_environment() | {
            "HOME": str(self.home),
            "PATH": f"{programs}:{os.defpath}",
            "AWS_EC2_METADATA_DISABLED": "true",
            "RS3GW_WEB_PROCESSES": "1",
        }

    def install(self, manage, prefix=""):
        self._manage = manage
        program = self.home / "bin" / "rs3gw"
        command = shlex.join([sys.executable, str(manage)])
        program.write_text(f'#!/bin/sh\nexec {prefix} {command} "$@"\n')
        program.chmod(0o700)

    def add_settings(self, settings):
        """Set variables here, and on the machines that join this one from now on."""
        self._settings |= settings
        self._env |= settings

    def start_region(self, flags=""):
        self.start(f"rs3gw setup --region {self.node['region']} {flags} {self._own_flags}")

    def start_region_by_hand(self):
        values = {"port": self.port, "cluster_port": self.port + 1, "folder": self.folder}
        (self.folder / "rs3gw.env").write_text(SETTINGS_BY_HAND.format(**self.node, **values))
        self._env["RS3GW_ENV_FILE"] = str(self.folder / "rs3gw.env")
        self.start(SERVE)

    @property
    def _own_flags(self):
        return f"--address {HOSTS[self.name]} --systemd"

    def erase(self):
        """Lose all data and secrets."""
        self.kill()
        shutil.rmtree(self.folder)
        self.folder.mkdir()
        (self.home / "log").unlink()

    def rebuild(self):
        self.erase()
        self.start_region()
        self.wait_until_ready()

    def _on_loopback(self, script):
        """Change a script as the guide says for a trial on one machine."""
        script = script.replace("--systemd", f"&& exec {SERVE}")
        for name, port in self._ports.items():
            script = re.sub(rf"{re.escape(HOSTS[name])}(:9000)?", f"127.0.0.1:{port}", script)
        assert not re.search(r"\b10\.\d+\.\d+\.\d+", script)
        return script

    @property
    def log(self):
        return (self.home / "log").read_text()

    def start(self, script):
        """Run commands that end with `rs3gw serve`, and leave them running."""
        command = ["bash", "-e", "-c", self._on_loopback(script)]
        log_file = self.home / "log"
        self._server = ServerProcess(command, env=self._env, log_file=log_file, cwd=self.folder)

    def start_another_node(self, number=2, flags=""):
        """Start a node of the same region on another machine, with a join token; return that."""
        other = Machine(f"{self.name[:-1]}{number}", self._ports, first=self, manage=self._manage)
        other.add_settings(self._settings)
        token = self.api("POST", "/api/cluster/join-tokens", {"is_preapproved": True})["token"]
        other.start(f"rs3gw setup {token} {flags} {other._own_flags}")
        return other

    def wait_until_ready(self):
        def is_ready():
            assert self._server.poll() is None, self.log
            # `rs3gw setup` may run the node for a moment itself.
            return "serving on" in self.log and self._server.answers(ready_url)

        ready_url = f"{self.node['s3_url']}/healthz/ready"
        wait_until(is_ready, START_SECONDS, f"{self.name} starts")

    def restart(self):
        """Stop the node in an orderly way, and start the code that is installed now."""
        self._server.stop()
        self.start(SERVE)
        self.wait_until_ready()

    def kill(self):
        """End all processes at once, as a loss of power would."""
        if self._server:
            self._server.kill_all()

    def remove(self):
        self.kill()
        if not KEEP:
            shutil.rmtree(self.home, ignore_errors=True)

    def shell(self, script):
        """Run commands in the second terminal, up to the first that fails; return their output."""
        access_key, secret_key = self.printed_key
        done = subprocess.run(
            ["bash", "-e", "-c", self._on_loopback(script)],
            cwd=self.folder,
            env=self._env
            | {
                "AWS_ACCESS_KEY_ID": access_key,
                "AWS_SECRET_ACCESS_KEY": secret_key,
            },
            stdin=subprocess.DEVNULL,
            capture_output=True,
            text=True,
            timeout=COMMAND_SECONDS,
            check=False,
        )
        assert done.returncode == 0, done.stdout + done.stderr
        return done.stdout

    @property
    def printed_key(self):
        return re.search(r"access key (\S+) secret (\S+)", self._first.log).groups()

    @property
    def printed_login(self):
        return re.search(r"user (\S+) password (\S+)", self._first.log).groups()

    def s3(self, key):
        return DevCluster.client_with(self.node, *key)

    def api(self, method, path, body=None):
        user, password = self.printed_login
        login = {"admin_user": user, "admin_password": password}
        response = call(login, self.node, method, path, body)
        return response.json() if response.content else None


def wait_for_level(machine, level, seconds=60):
    def overview_at_level():
        overview = machine.api("GET", "/api/overview")
        seen[:] = [overview["headline"], overview["findings"]]
        return overview["level"] == level and overview

    seen = []
    try:
        return wait_until(overview_at_level, seconds, f"{machine.node['region']} is {level}")
    except AssertionError as error:
        raise AssertionError(f"{error}: {seen}") from None


@contextmanager
def new_regions(manage=MANAGE, flags=""):
    """Yield a machine for each region of the guide: running, and not paired."""
    ports = {}
    machines = {
        region: Machine(f"{site}-1", ports, manage=manage) for site, region in REGIONS.items()
    }
    try:
        for machine in machines.values():
            if manage == MANAGE:
                machine.start_region(flags)
            else:
                machine.start_region_by_hand()
        for machine in machines.values():
            machine.wait_until_ready()
        yield machines
    finally:
        for machine in machines.values():
            machine.remove()
