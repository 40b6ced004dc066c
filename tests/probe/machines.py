"""Runs the commands of two-sites.md as they are printed there, on two pretended machines."""

import os
import re
import shlex
import shutil
import signal
import subprocess
import sys
from contextlib import contextmanager
from pathlib import Path

import psutil
import requests

from rs3gw.server.devcluster.node_requests import call
from tests.probe.cluster import (
    KEEP,
    MANAGE,
    ROOT,
    DevCluster,
    free_base_port,
    is_running,
    wait_until,
)
from tests.probe.demo import user_environment
from tests.servers import scratch_directory

PAGE = ROOT / "docs/guide/two-sites.md"
HOSTS = {"us-east-1": "10.0.0.5", "eu-west-1": "10.1.0.5"}
START_SECONDS = 90
COMMAND_SECONDS = 400
SERVE = "RS3GW_ENV_FILE=~/node/rs3gw.env rs3gw serve"


def commands_under(heading):
    """Return the region and the script of each block in a section of the page."""
    section = PAGE.read_text().split(f"\n## {heading}")[1].split("\n## ")[0]
    return re.findall(r"```sh\n# (\S+)\n(.*?)```", section, re.DOTALL)


class Machine:
    """An empty home directory with `rs3gw` and `aws` on the path, and ports of its own."""

    def __init__(self, region, ports, manage=MANAGE):
        self.home, self._ports = scratch_directory("rs3gw-machine-"), ports
        self._first = self
        self.node = {"region": region, "s3_url": f"http://127.0.0.1:{ports[region]}"}
        self._server = None
        programs = self.home / "bin"
        programs.mkdir()
        self.install(manage)
        (programs / "aws").symlink_to(Path(sys.executable).with_name("aws"))
        self._env = user_environment() | {
            "HOME": str(self.home),
            "PATH": f"{programs}:{os.defpath}",
            "AWS_EC2_METADATA_DISABLED": "true",
            "RS3GW_WEB_PROCESSES": "1",
            "RS3GW_CLUSTER_PORT": str(ports[region] + 1),
        }

    def install(self, manage):
        program = self.home / "bin" / "rs3gw"
        program.write_text(f'#!/bin/sh\nexec {shlex.join([sys.executable, str(manage)])} "$@"\n')
        program.chmod(0o700)

    def rebuild(self):
        """Lose all data and secrets, and take step 1 again."""
        self.kill()
        shutil.rmtree(self.home / "node")
        (self.home / "log").unlink()
        self.start(dict(commands_under("1."))[self.node["region"]])
        self.wait_until_ready()

    def _on_loopback(self, script):
        for region, host in HOSTS.items():
            for offset in (0, 1):
                local = f"127.0.0.1:{self._ports[region] + offset}"
                script = script.replace(f"{host}:{9000 + offset}", local)
        assert not re.search(r"\b10\.\d+\.\d+\.\d+", script)
        return script

    @property
    def log(self):
        return (self.home / "log").read_text()

    def start(self, script):
        """Run commands that end with `rs3gw serve`, and leave them running."""
        with (self.home / "log").open("a") as log:
            self._server = subprocess.Popen(
                ["bash", "-e", "-c", self._on_loopback(script)],
                cwd=self.home,
                env=self._env,
                stdin=subprocess.DEVNULL,
                stdout=log,
                stderr=log,
            )

    def start_second_node(self):
        """Start a node of the same region on another machine, with a join token; return that."""
        region = self.node["region"]
        second = Machine(region, self._ports | {region: free_base_port(1)})
        second._first = self
        token = re.search(r"rs3gw-join\.\S+", self.shell("rs3gw join_token create --approved"))[0]
        (second.home / "node").mkdir(mode=0o700)
        (second.home / "token").write_text(token)
        (second.home / "node" / "rs3gw.env").write_text(
            f"RS3GW_REGION={region}\n"
            f"RS3GW_BIND_ADDR=127.0.0.1:{second._ports[region]}\n"
            f"RS3GW_CLUSTER_ADVERTISE_ADDR=127.0.0.1:{second._ports[region] + 1}\n"
            "RS3GW_CLUSTER_ENABLED=true\n"
            f"RS3GW_CLUSTER_SEED_NODES=127.0.0.1:{self._ports[region] + 1}\n"
            f"RS3GW_JOIN_TOKEN_FILE={second.home}/token\n"
            f"RS3GW_DATA_DIR={second.home}/node/data\n"
        )
        second.start(SERVE)
        return second

    def wait_until_ready(self):
        ready_url = f"{self.node['s3_url']}/healthz/ready"

        def is_ready():
            assert self._server.poll() is None, self.log
            return "serving on" in self.log and requests.get(ready_url, timeout=5).ok

        wait_until(is_ready, START_SECONDS, f"{self.node['region']} starts")

    def kill(self):
        """End all processes at once, as a loss of power would."""
        if self._server is None or self._server.poll() is not None:
            return
        server = psutil.Process(self._server.pid)
        processes = [server, *server.children(recursive=True)]
        for process in processes:
            if is_running(process.pid):
                process.send_signal(signal.SIGKILL)
        self._server.wait()
        wait_until(lambda: not any(is_running(one.pid) for one in processes), 20, "the node ends")

    def remove(self):
        self.kill()
        if not KEEP:
            shutil.rmtree(self.home, ignore_errors=True)

    def shell(self, script):
        """Run commands in the second terminal, up to the first that fails; return their output."""
        access_key, secret_key = self.printed_key
        done = subprocess.run(
            ["bash", "-e", "-c", self._on_loopback(script)],
            cwd=self.home,
            env=self._env
            | {
                "RS3GW_ENV_FILE": str(self.home / "node" / "rs3gw.env"),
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
def new_regions(manage=MANAGE):
    """Yield a machine for each region of the page after step 1: running, and not paired."""
    ports = {region: free_base_port(1) for region in HOSTS}
    machines = {region: Machine(region, ports, manage) for region in HOSTS}
    try:
        for region, script in commands_under("1."):
            machines[region].start(script)
        for machine in machines.values():
            machine.wait_until_ready()
        yield machines
    finally:
        for machine in machines.values():
            machine.remove()
