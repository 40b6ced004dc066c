"""The servers that are compared: a node, a raw handler on its HTTP server, and those of others."""

import os
import shutil
import sys
import tempfile
from functools import partial
from pathlib import Path

from tests.crash.client import ACCESS_KEY, SECRET_KEY
from tests.crash.node import CrashNode
from tests.integration.replication.regions.s3_endpoints.servers import ProgramServer, SeaweedServer
from tests.probe.released_code import RELEASED, code_of
from tests.servers import free_port

ROOT = Path(__file__).resolve().parents[2]
PROGRAMS = ROOT / ".venv-bench"
S3RVER = """
require('s3rver/lib/models/account').DUMMY_ACCOUNT.createKeyPair(process.argv[3], process.argv[4]);
const S3rver = require('s3rver');
const options = {address: '127.0.0.1', port: +process.argv[1], directory: process.argv[2]};
new S3rver({...options, silent: true}).run();
"""


class Node(CrashNode):
    """A node with its defaults: everything that it acknowledges is durable.

    Args:
        is_profiled: Whether it collects what its requests cost; see `profiled_manage`.
        processes: How many web processes it has; 0 for one for each core.
        commit: Whose code it runs instead of this checkout's.
        settings: Further RS3GW_* variables.
    """

    def __init__(
        self, *, is_profiled=False, processes=0, commit="", python=sys.executable, settings=None
    ):
        settings = (settings or {}) | ({"RS3GW_WEB_PROCESSES": str(processes)} if processes else {})
        super().__init__(tempfile.mkdtemp(prefix="rs3gw-bench-"), settings=settings)
        manage = code_of(commit, self.directory / "code") if commit else ROOT / "manage.py"
        self._manage = [str(python), str(manage)]
        if is_profiled:
            self._manage = [sys.executable, "-m", "tests.bench.profiled_manage"]
        self.migrate()
        self.start()

    @property
    def pid(self):
        """Id of the web process."""
        return self.process.pid

    def close(self):
        """Stop the node and remove its directory."""
        self.stop()
        shutil.rmtree(self.directory, ignore_errors=True)


class Raw(ProgramServer):
    """The HTTP server of a node with a handler that only hashes and stores."""

    def command(self):
        words = [f"PYTHONPATH={ROOT}", sys.executable, "-m", "tests.bench.raw"]
        return ["env", *words, self.port, self.directory]


class Seaweed(SeaweedServer):
    """SeaweedFS with room for large objects: with small volumes it would always be making them."""

    volume_mib = 4096


class Rclone(ProgramServer):
    """`rclone serve s3` on a directory."""

    def command(self):
        words = ["--auth-key", f"{ACCESS_KEY},{SECRET_KEY}", "--addr", f"127.0.0.1:{self.port}"]
        data = self.directory / "data"
        data.mkdir()
        return [PROGRAMS / "bin" / "rclone", "serve", "s3", "--config=/dev/null", *words, data]


class Juicefs(ProgramServer):
    """The S3 gateway of JuiceFS: its index in SQLite, its bodies in a directory."""

    def command(self):
        program, index = PROGRAMS / "bin" / "juicefs", f"sqlite3://{self.directory}/index"
        keys = [f"MINIO_ROOT_USER={ACCESS_KEY}", f"MINIO_ROOT_PASSWORD={SECRET_KEY}"]
        options = ["--multi-buckets", "--keep-etag", "--no-usage-report", "--no-banner"]
        options += [f"--log={self.directory}/gateway", f"--cache-dir={self.directory}/cache"]
        options.append(f"--metrics=127.0.0.1:{free_port()}")
        make = [program, "format", "--storage=file", f"--bucket={self.directory}/data/"]
        words = [*make, index, "bench", "&&", "exec", program, "gateway", *options, index]
        serve = " ".join(map(str, [*words, f"127.0.0.1:{self.port}"]))
        return ["env", *keys, "sh", "-c", serve]


class S3rver(ProgramServer):
    """s3rver, a test double for S3 in Node.js."""

    def command(self):
        # It makes its continuation tokens with a cipher that OpenSSL has retired.
        words = ["node", "--openssl-legacy-provider", "-e", S3RVER, "--", self.port, self.directory]
        return ["env", f"NODE_PATH={PROGRAMS}/node_modules", *words, ACCESS_KEY, SECRET_KEY]


PEERS = {
    "1-process": partial(Node, processes=1),
    **({"2-processes": partial(Node, processes=2)} if len(os.sched_getaffinity(0)) > 2 else {}),
    "python-3.14": partial(Node, python=ROOT / ".venv-3.14/bin/python"),
    "0.1.0": partial(Node, commit=RELEASED),
    "raw": Raw,
    "seaweedfs": Seaweed,
    "rclone": Rclone,
    "juicefs": Juicefs,
    "s3rver": S3rver,
}
