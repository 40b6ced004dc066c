"""One real node without a cluster, as a process, and its credentials."""

import os
import shutil
import sys
from pathlib import Path

from tests.helpers.server_process import ServerProcess
from tests.helpers.servers import (
    free_port,
    python_path,
    scratch_directory,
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
        command = [sys.executable, MANAGE, "serve", "--init"]
        self.process = ServerProcess(command, env=env, log_file=self.directory / "web.log")
        ca_file = self.certificate and str(self.certificate.ca)
        self.process.wait_for_answer(f"{self.url}/healthz/live", ca_file)

    def stop(self):
        self.process.stop()
        shutil.rmtree(self.directory, ignore_errors=True)
