"""Each example in the README of a package runs as printed, by itself, in a process of its own.

The test supplies nothing: the node is made by the README's own commands.
"""

import os
import re
import subprocess
import sys
from pathlib import Path

import pytest

from tests.helpers.server_process import without_settings

ROOT = Path(__file__).parents[3]
EXAMPLE = re.compile(r"^```python\n(.*?)^```", re.MULTILINE | re.DOTALL)
PREPARATION = re.compile(r"## Running the examples\n.*?```sh\n(.*?)```", re.DOTALL)
READMES = sorted(
    str(path.relative_to(ROOT))
    for package in ("cluster", "replication", "rs3gw")
    for path in (ROOT / package).rglob("README.md")
    if EXAMPLE.search(path.read_text())
)
PRINTED = {
    "cluster/README.md": ["State: active", "Healthy nodes: 1", "Can write: True", "Holders: node-"],
    "replication/README.md": ["Replicated: file.txt", "Events pending: 0", "P95 lag: ", "Peak: "],
}


@pytest.mark.parametrize("interpreter", ["python", "python manage.py shell"])
@pytest.mark.parametrize("readme", READMES)
def test_each_example_runs_by_itself(readme, interpreter, tmp_path):
    text = (ROOT / readme).read_text()
    script = PREPARATION.search(text)[1]
    for number, example in enumerate(EXAMPLE.findall(text)):
        (tmp_path / f"{number}.py").write_text(example)
        script += f"{interpreter} < {tmp_path}/{number}.py\n"
    environment = without_settings() | {
        "PATH": f"{Path(sys.executable).parent}{os.pathsep}{os.environ['PATH']}",
        "TMPDIR": str(tmp_path),
    }
    environment.pop("DJANGO_SETTINGS_MODULE", None)

    done = subprocess.run(
        ["bash", "-ex", "-c", script],
        cwd=ROOT,
        env=environment,
        capture_output=True,
        text=True,
        timeout=600,
    )

    assert done.returncode == 0, done.stderr
    assert [line for line in PRINTED[readme] if line not in done.stdout] == []


def test_readmes_with_examples_are_found():
    assert sorted(PRINTED) == READMES
