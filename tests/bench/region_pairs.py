"""What copies between two sites: rs3gw regions, rclone between them, and SeaweedFS `filer.sync`."""

import contextlib
import os
import shutil
import signal
import subprocess
import sys
import tempfile
from pathlib import Path

from botocore.exceptions import BotoCoreError, ClientError

from tests.integration.replication.regions.s3_endpoints.servers import (
    PROGRAMS,
    SeaweedServer,
    client_of,
)
from tests.probe.cluster import MANAGE, DevCluster, wait_until
from tests.probe.objects import read
from tests.probe.released_code import code_of
from tests.servers import ENDS_WITH_US

REGIONS = ("us-east-1", "eu-west-1")
START_SECONDS = 120
SYNC_SECONDS_MAX = 600
# More than their defaults of 4 and 10: as many as there are writers.
TRANSFERS = 16
AWS_CONFIG = f"""[default]
s3 =
  addressing_style = path
  max_concurrent_requests = {TRANSFERS}
"""


class NodePair:
    """Two regions of one node each, with a rule in both directions; a context manager.

    Args:
        commit: Run the code of this commit instead of the working tree.

    Attributes:
        sides: An S3 client of each region.
    """

    bucket = "both"
    is_two_way = True

    def __init__(self, commit=""):
        self._commit = commit
        self._open = contextlib.ExitStack()
        self.clusters = []
        self.sides = []

    def __enter__(self):
        with self._open:
            manage = MANAGE
            if self._commit:
                code = self._open.enter_context(tempfile.TemporaryDirectory(prefix="rs3gw-bench-"))
                manage = code_of(self._commit, Path(code))
            for region in REGIONS:
                cluster = DevCluster(topology=f"{region}:1", mode="async", manage=manage)
                self.clusters.append(self._open.enter_context(cluster))
                [node] = cluster.nodes
                self.sides.append(cluster.s3(node, signature_version="s3v4"))
            self._pair()
            self._open = self._open.pop_all()
        return self

    def __exit__(self, *_):
        self._open.close()

    def _call(self, side, method, path, body=None):
        cluster = self.clusters[side]
        return cluster.api(cluster.nodes[0], method, path, body)

    def _pair(self):
        token = self._call(0, "POST", "/api/regions/invite/", {})["token"]
        self._call(1, "POST", "/api/regions/pair/", {"token": token})
        self.sides[0].create_bucket(Bucket=self.bucket)
        # The bucket comes into being at the other side with the first object.
        for side, other in ((0, 1), (1, 0)):
            rule = {"name": f"to-{side}", "bucket": self.bucket, "region": REGIONS[other]}
            self._call(side, "POST", "/api/rules/", rule)
            meet(self, side, other)

    def push(self, prefix):
        """Do nothing: rules copy by themselves."""

    @contextlib.contextmanager
    def outage(self):
        """Let nothing pass between the regions for a while."""
        lanes = [
            (side, f"/api/lanes/{lane['id']}")
            for side in (0, 1)
            for lane in self._call(side, "GET", "/api/lanes/?destination_kind=region")["results"]
        ]
        assert {side for side, _ in lanes} == {0, 1}, "a region has no lane to the other"
        for side, path in lanes:
            self._call(side, "POST", f"{path}/pause/")
        try:
            yield
        finally:
            for side, path in lanes:
                self._call(side, "POST", f"{path}/resume/")


class RclonePair:
    """`rclone sync` between the same two nodes, in a bucket without rules."""

    bucket = "plain"
    is_two_way = False

    def __init__(self, nodes):
        self.sides = nodes.sides
        self._env = {n: text for n, text in os.environ.items() if not n.startswith("AWS_")}
        self._env |= {"RCLONE_CONFIG": "/dev/null", "AWS_EC2_METADATA_DISABLED": "true"}
        for name, cluster in zip(("FROM", "TO"), nodes.clusters, strict=True):
            options = {
                "TYPE": "s3",
                "PROVIDER": "Other",
                "ACCESS_KEY_ID": cluster.report["access_key"],
                "SECRET_ACCESS_KEY": cluster.report["secret_key"],
                "ENDPOINT": cluster.nodes[0]["s3_url"],
                "REGION": cluster.nodes[0]["region"],
                "FORCE_PATH_STYLE": "true",
            }
            self._env |= {f"RCLONE_CONFIG_{name}_{key}": text for key, text in options.items()}
        for side in self.sides:
            side.create_bucket(Bucket=self.bucket)

    def push(self, prefix):
        """Copy what is below a prefix, as long as it takes."""
        # By checksum: by time, it would ask for each object by a request of its own.
        words = ["sync", "--checksum", "--s3-no-check-bucket"]
        words += [f"--transfers={TRANSFERS}", f"--checkers={TRANSFERS}"]
        places = [f"{name}:{self.bucket}/{prefix}" for name in ("from", "to")]
        subprocess.run(
            ["rclone", *words, *places],
            env=self._env,
            capture_output=True,
            timeout=SYNC_SECONDS_MAX,
            check=True,
        )


class AwsPair:
    """`aws s3 sync` between the same two nodes, in a bucket without rules; a context manager.

    It speaks to one endpoint at a time, so it copies into a folder, and from there.
    """

    bucket = "folder"
    is_two_way = False

    def __init__(self, nodes):
        self.sides = nodes.sides
        self._nodes = nodes
        self._directory = Path(tempfile.mkdtemp(prefix="rs3gw-bench-"))
        (self._directory / "config").write_text(AWS_CONFIG)
        for side in self.sides:
            side.create_bucket(Bucket=self.bucket)

    def __enter__(self):
        return self

    def __exit__(self, *_):
        shutil.rmtree(self._directory, ignore_errors=True)

    def push(self, prefix):
        """Copy what is below a prefix, as long as it takes."""
        there, here = f"s3://{self.bucket}/{prefix}", str(self._directory / "copies" / prefix)
        source, target = self._nodes.clusters
        self._sync(source, there, here)
        self._sync(target, here, there)

    def _sync(self, cluster, *places):
        env = {name: text for name, text in os.environ.items() if not name.startswith("AWS_")}
        env |= {
            "AWS_ACCESS_KEY_ID": cluster.report["access_key"],
            "AWS_SECRET_ACCESS_KEY": cluster.report["secret_key"],
            "AWS_DEFAULT_REGION": cluster.nodes[0]["region"],
            "AWS_CONFIG_FILE": str(self._directory / "config"),
            "AWS_EC2_METADATA_DISABLED": "true",
        }
        program = Path(sys.executable).with_name("aws")
        words = [program, "--endpoint-url", cluster.nodes[0]["s3_url"], "s3", "sync"]
        subprocess.run(
            [*words, "--only-show-errors", *places],
            env=env,
            capture_output=True,
            timeout=SYNC_SECONDS_MAX,
            check=True,
        )


class SeaweedPair:
    """Two SeaweedFS servers and `weed filer.sync` between them; a context manager."""

    bucket = "both"
    is_two_way = True

    def __init__(self):
        self._open = contextlib.ExitStack()
        self._sync = None
        self.sides = []

    def __enter__(self):
        with self._open:
            filers = []
            for _ in REGIONS:
                server = SeaweedServer()
                self._open.callback(server.close)
                filers.append(server.filer)
                self.sides.append(client_of(server.url, signature_version="s3v4"))
            self._start_sync(filers)
            for side in self.sides:
                with contextlib.suppress(ClientError):
                    side.create_bucket(Bucket=self.bucket)
            meet(self, 0, 1)
            meet(self, 1, 0)
            self._open = self._open.pop_all()
        return self

    def __exit__(self, *_):
        self._open.close()

    def _start_sync(self, filers):
        directory = Path(tempfile.mkdtemp(prefix="rs3gw-bench-"))
        self._open.callback(shutil.rmtree, directory, ignore_errors=True)
        options = [f"-{name}={filer}" for name, filer in zip("ab", filers, strict=True)]
        with (directory / "log").open("wb") as log:
            self._sync = subprocess.Popen(
                [*ENDS_WITH_US, str(PROGRAMS / "weed"), "filer.sync", *options],
                cwd=directory,
                stdout=log,
                stderr=subprocess.STDOUT,
            )
        self._open.callback(self._sync.wait)
        self._open.callback(self._sync.kill)

    def push(self, prefix):
        """Do nothing: `filer.sync` follows what is written."""

    @contextlib.contextmanager
    def outage(self):
        """Let nothing pass between the servers for a while."""
        self._sync.send_signal(signal.SIGSTOP)
        try:
            yield
        finally:
            self._sync.send_signal(signal.SIGCONT)


def meet(pair, side, other):
    """Wait until what is written at one side is read at the other."""
    key = f"meet/{side}"

    def is_there():
        try:
            # Again each time: what was written before the two were connected may never go.
            pair.sides[side].put_object(Bucket=pair.bucket, Key=key, Body=b"x")
            return read(pair.sides[other], pair.bucket, key) == b"x"
        except (BotoCoreError, ClientError):
            return False

    wait_until(is_there, START_SECONDS, f"{type(pair).__name__} copies from {side} to {other}")
