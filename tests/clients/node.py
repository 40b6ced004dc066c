"""The server under test: one node as a process, over HTTP or TLS."""

import re
import secrets
import shutil
import ssl
import subprocess
import sys
import urllib.request
from collections import Counter
from pathlib import Path

from rs3gw.server.devcluster import dev_authority
from tests.helpers.server_process import ServerProcess, without_settings
from tests.helpers.servers import (
    free_port,
    scratch_directory,
    write_empty_database,
)

ROOT = Path(__file__).resolve().parents[2]
ACCESS_KEY, SECRET_KEY = "RSTESTACCESSKEY", "test-secret-key-of-the-run"
DOMAIN = "s3.localhost"
MANAGE = (sys.executable, str(ROOT / "manage.py"))
FIRST_KEY = {"RS3GW_INIT_ACCESS_KEY": ACCESS_KEY, "RS3GW_INIT_SECRET_KEY": SECRET_KEY}
ALONE = FIRST_KEY | {"RS3GW_WEB_PROCESSES": "1", "RS3GW_S3_DOMAIN": DOMAIN}

METRICS_TOKEN = "test-metrics-token-of-the-run"
SERVER_ERROR = re.compile(
    r'^rs3gw_s3_requests_total\{[^}]*status="(5\d\d)"[^}]*\} ([\d.e+]+)$', re.MULTILINE
)


class Node:
    """A node with a directory and a port of its own; `transport` is "HTTP" or "TLS"."""

    def __init__(self, transport, *, settings=ALONE, port=None, has_worker=False):
        self.transport, self.settings = transport, settings
        self._serve = ["serve", "--init", *["--worker"] * has_worker]
        self._secret_key = secrets.token_hex(32)
        self.directory = scratch_directory("rs3gw-clients-")
        self.port = port or free_port()
        self._certificate = dev_authority.make(self.directory) if transport == "TLS" else None
        self.ca_file = str(self._certificate.ca) if self._certificate else None
        self.url = f"{'https' if self._certificate else 'http'}://localhost:{self.port}"

    def _environment(self):
        env = without_settings()
        env |= {
            "RS3GW_SECRET_KEY": self._secret_key,
            "RS3GW_DATA_DIR": str(self.directory / "data"),
            "RS3GW_BIND_ADDR": f"127.0.0.1:{self.port}",
            "RS3GW_METRICS_TOKEN": METRICS_TOKEN,
        }
        if self._certificate:
            cert, key = self._certificate.cert, self._certificate.key
            env |= {"RS3GW_TLS_CERT": str(cert), "RS3GW_TLS_KEY": str(key)}
        return env | self.settings

    def __enter__(self):
        write_empty_database(self.directory / "data" / "rs3gw.sqlite3")
        self._process = ServerProcess(
            [*MANAGE, *self._serve], env=self._environment(), log_file=self.directory / "log"
        )
        try:
            self._process.wait_for_answer(f"{self.url}/healthz/live", self.ca_file)
        except BaseException:
            self.__exit__()
            raise
        return self

    def command(self, *words):
        """Run a command of `rs3gw` on this node, and return what it printed."""
        done = subprocess.run(
            [*MANAGE, *words], env=self._environment(), capture_output=True, text=True, timeout=300
        )
        assert done.returncode == 0, done.stderr
        return done.stdout

    def is_ready(self):
        """Return whether a proxy would send it requests."""
        return self._process.answers(f"{self.url}/healthz/ready", self.ca_file)

    def server_errors(self):
        """Count the answers 5xx by status; clients repeat such requests without a word."""
        trust = ssl.create_default_context(cafile=self.ca_file)
        headers = {"Authorization": f"Bearer {METRICS_TOKEN}"}
        request = urllib.request.Request(f"{self.url}/metrics", headers=headers)
        with urllib.request.urlopen(request, timeout=60, context=trust) as answer:
            found = SERVER_ERROR.findall(answer.read().decode())
        counts = Counter()
        for status, count in found:
            counts[int(status)] += round(float(count))
        return counts

    def log(self):
        """Return what the server has written."""
        return self._process.log()

    def __exit__(self, *_):
        self._process.stop()
        shutil.rmtree(self.directory, ignore_errors=True)
