"""A shell on another machine, with `rs3gw` installed."""

import os
import subprocess
import sys

import pytest

from tests.helpers.server_process import without_settings
from tests.helpers.servers import python_path

COMMAND_SECONDS = 60


@pytest.fixture
def laptop(tmp_path):
    """Run a line in a shell where `rs3gw` is installed and nothing is set; return what it says."""
    program = tmp_path / "bin" / "rs3gw"
    program.parent.mkdir()
    program.write_text(f'#!/bin/sh\nexec {sys.executable} -P -m rs3gw "$@"\n')
    program.chmod(0o755)
    env = without_settings()
    env |= {
        "HOME": str(tmp_path),
        "PATH": f"{program.parent}{os.pathsep}{env['PATH']}",
        "PYTHONPATH": python_path(),
    }

    def run(line, *, shell="bash", **more):
        return subprocess.run(
            [shell, "-c", line],
            cwd=tmp_path,
            env=env | more,
            capture_output=True,
            text=True,
            timeout=COMMAND_SECONDS,
            check=False,
        )

    return run
