"""How long a node of 0.3.0 is down for its upgrade.

    python -m tests.tools.bench.upgrade_bench OBJECTS

An object takes 1.2 KB in TMPDIR.
"""

import os
import sys
import tempfile
import time
from pathlib import Path

from tests.helpers.nodes.cluster import ROOT
from tests.helpers.nodes.old_node import BODIES, BUCKET, OldNode, add_objects

BUSY_SECONDS = 60


def _drop_from_page_cache(path):
    with path.open("rb") as file:
        os.fsync(file.fileno())
        os.posix_fadvise(file.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)


def _write_and_read(node):
    began = time.monotonic()
    node.s3.put_object(Bucket=BUCKET, Key="new", Body=os.urandom(100))
    for key, body in BODIES.items():
        assert node.s3.get_object(Bucket=BUCKET, Key=key)["Body"].read() == body
    return time.monotonic() - began


def measure(node):
    """Yield the name and the seconds of each step."""
    _drop_from_page_cache(node.database)
    began = time.monotonic()
    sys.stderr.write(node.run(ROOT / "manage.py", "check", "--upgrade"))
    yield "check --upgrade", time.monotonic() - began
    began = time.monotonic()
    with node.serving(ROOT / "manage.py"):
        _write_and_read(node)
        yield "from the start to the first write and reads", time.monotonic() - began
        seconds = []
        for _ in range(BUSY_SECONDS * 2):
            seconds.append(_write_and_read(node))
            time.sleep(0.5)
        yield "the slowest write and reads while the worker fills the new tables", max(seconds)
        began = time.monotonic()
    yield "stop", time.monotonic() - began


def main():
    with tempfile.TemporaryDirectory() as directory:
        node = OldNode(Path(directory))
        node.create()
        add_objects(node.database, int(sys.argv[1]))
        for name, seconds in measure(node):
            sys.stdout.write(f"{seconds:6.1f} s  {name}\n")


if __name__ == "__main__":
    main()
