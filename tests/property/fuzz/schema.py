"""The REST API of a real node against its own description: `make test-part PART=fuzz-api`.

Schemathesis makes requests from the description, right and wrong ones, and compares the answers
with it. It lives in an environment of its own, `.venv-schema`.
"""

import argparse
import os
import signal
import subprocess
import sys
from pathlib import Path

import requests

from tests.helpers import environment
from tests.helpers.guard.plugin import refused_calls
from tests.integration.s3.node_process import Node

PROGRAM = Path(environment.__file__).parents[2] / ".venv-schema" / "bin" / "schemathesis"
PASSWORD = "open sesame 42"
# They end what the run stands on (the node, its tokens, its admin), or speak to whoever is named.
LEFT_OUT = "/leave$|/api/tokens/|/api/token/|/api/people/|/regions/pair$|/regions/try$|/test/?$"
# It writes to any folder or endpoint that is named.
LEFT_OUT += "|/backups/schedule$"
CHECKS = "not_a_server_error,response_schema_conformance,content_type_conformance"


def main():
    """Start a node, let Schemathesis loose on it, and end with its status."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--runs", type=int, default=20, help="inputs for each operation")
    options = parser.parse_args()
    # A run that is asked to end stops its node, as with Ctrl-C.
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(1))
    os.environ |= {"RS3GW_INIT_ADMIN_USER": "olga", "RS3GW_INIT_ADMIN_PASSWORD": PASSWORD}
    node = Node()
    node.start()
    try:
        login = {"username": "olga", "password": PASSWORD}
        token = requests.post(f"{node.url}/api/token/", login, timeout=10).json()["token"]
        header = f"Authorization: Token {token}"
        command = [PROGRAM, "run", f"{node.url}/api/schema/", "--header", header]
        command += [
            "--checks",
            CHECKS,
            "--max-examples",
            str(options.runs),
            "--phases",
            "fuzzing",
        ]
        command += ["--exclude-path-regex", LEFT_OUT, "--continue-on-failure"]
        status = subprocess.run(command, check=False).returncode
        if calls := refused_calls():
            sys.stderr.write(f"The node tried to leave this machine:\n{calls}")
        return status or bool(calls)
    finally:
        node.stop()


if __name__ == "__main__":
    sys.exit(main())
