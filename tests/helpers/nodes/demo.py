"""`rs3gw demo` as a user runs it: in a folder, in the foreground, until Ctrl-C."""

import os
import re
import shutil
import signal
import subprocess
import sys

import requests

from tests.helpers.nodes.cluster import KEEP, MANAGE, DevCluster, free_base_port, wait_until
from tests.helpers.servers import write_empty_database

START_SECONDS = 200
COMMAND_SECONDS = 600


def user_environment():
    """Return the environment of a terminal that knows neither this project nor its `.venv`."""
    kept = {n: v for n, v in os.environ.items() if not n.startswith(("RS3GW_", "AWS_"))}
    return kept | {"PATH": os.defpath, "SHELL": "/bin/bash"}


class Demo(DevCluster):
    """The demo in `.demo` of an empty folder, on free ports."""

    def __init__(self):
        super().__init__()
        self.folder, self.directory = self.directory, self.directory / ".demo"
        self.base_port = free_base_port(self.node_count)
        self._process = None

    def __enter__(self):
        write_empty_database(self.directory / "template.sqlite3")
        try:
            self.start()
        except BaseException:
            self.__exit__()
            raise
        return self

    def __exit__(self, *_):
        if self._process:
            self._process.kill()
            self._process.wait()
        super().__exit__()
        if not KEEP:
            shutil.rmtree(self.folder, ignore_errors=True)

    @property
    def output(self):
        return (self.folder / "output").read_text()

    def start(self, *words):
        command = [sys.executable, MANAGE, "demo", "--dir", ".demo", *words]
        with (self.folder / "output").open("w") as output:
            self._process = subprocess.Popen(
                [*command, "--base-port", str(self.base_port)],
                cwd=self.folder,
                env=user_environment(),
                stdout=output,
                stderr=subprocess.STDOUT,
            )

        def is_ready():
            assert self._process.poll() is None, self.output
            return "Ctrl-C stops it" in self.output

        wait_until(is_ready, START_SECONDS, "the demo starts")

    def interrupt(self):
        """Press Ctrl-C, and return the exit status."""
        self._process.send_signal(signal.SIGINT)
        return self._process.wait(COMMAND_SECONDS)

    def shell(self, script):
        """Run commands in the folder, up to the first that fails; return what they printed."""
        done = subprocess.run(
            ["bash", "-e", "-c", script],
            cwd=self.folder,
            env=user_environment(),
            stdin=subprocess.DEVNULL,
            capture_output=True,
            text=True,
            timeout=COMMAND_SECONDS,
            check=False,
        )
        assert done.returncode == 0, done.stdout + done.stderr
        return done.stdout

    def log_in(self, node):
        """Return a session in a node's admin."""
        session = requests.Session()
        form = session.get(node["admin_url"], timeout=COMMAND_SECONDS)
        fields = {
            "csrfmiddlewaretoken": re.search(r'csrfmiddlewaretoken" value="(\w+)', form.text)[1],
            "username": self.report["admin_user"],
            "password": self.report["admin_password"],
        }
        session.post(form.url, fields, timeout=COMMAND_SECONDS).raise_for_status()
        return session
