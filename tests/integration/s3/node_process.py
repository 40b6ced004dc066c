"""One real node without a cluster, as a process, and its credentials."""

import os
import shutil
import ssl
import subprocess
import sys
import urllib.request
from pathlib import Path

from tests.servers import (
    free_port,
    python_path,
    scratch_directory,
    wait_until,
    write_empty_database,
)

ROOT = Path(__file__).resolve().parents[3]
ACCESS_KEY, SECRET_KEY = "RSTESTACCESSKEY", "test-secret-key-of-the-run"
METRICS_TOKEN = "metrics-token-of-the-run"
MANAGE = ROOT / "manage.py"


class Node:
    """A node's web process; with a certificate, on HTTPS.

    One node of the run may use the run's database; any other has one of its own.
    """

    def __init__(self, certificate=None, *, uses_run_database=False):
        self.directory = scratch_directory("rs3gw-s3-")
        self.port = free_port()
        self.certificate = certificate
        self.url = f"{'https' if certificate else 'http'}://127.0.0.1:{self.port}"
        own = f"sqlite:///{self.directory}/rs3gw.sqlite3"
        self.database = {} if uses_run_database else {"RS3GW_DATABASE_URL": own}
        if not (uses_run_database and "RS3GW_DATABASE_URL" in os.environ):
            write_empty_database(self.directory / "rs3gw.sqlite3")
        self._trust = certificate and ssl.create_default_context(cafile=certificate.ca)
        self.process = None

    def start(self):
        env = os.environ | {
            "RS3GW_DATA_DIR": str(self.directory),
            "RS3GW_BIND_ADDR": f"127.0.0.1:{self.port}",
            "RS3GW_INIT_ACCESS_KEY": ACCESS_KEY,
            "RS3GW_INIT_SECRET_KEY": SECRET_KEY,
            "RS3GW_METRICS_TOKEN": METRICS_TOKEN,
            "RS3GW_S3_DOMAIN": "s3.localhost",
            "RS3GW_WEB_PROCESSES": "2",
            "PYTHONPATH": python_path(),
            **self.database,
        }
        if self.certificate:
            env["RS3GW_TLS_CERT"] = str(self.certificate.cert)
            env["RS3GW_TLS_KEY"] = str(self.certificate.key)
        with (self.directory / "web.log").open("ab") as log:
            self.process = subprocess.Popen(
                [sys.executable, str(MANAGE), "serve", "--init"],
                env=env,
                stdout=log,
                stderr=subprocess.STDOUT,
            )
        wait_until(self.is_live, seconds=60, what="the node answers")

    def is_live(self):
        assert self.process.poll() is None, (self.directory / "web.log").read_text()
        try:
            url = f"{self.url}/healthz/live"
            with urllib.request.urlopen(url, timeout=1, context=self._trust) as answer:
                return answer.status == 200
        except OSError:
            return False

    def stop(self):
        self.process.terminate()
        self.process.wait(timeout=20)
        shutil.rmtree(self.directory, ignore_errors=True)
