"""Programs that PyPI does not have, which `make test-tools` installs."""

import os
import shutil
from pathlib import Path

INSTALLED = Path(__file__).parents[2] / ".programs" / "bin"
# Set for plain `pytest`, which must not pass only because this machine happens to have a program.
FORBIDDEN = "TESTS_WITHOUT_PROGRAMS"


def program(name: str, *folders: Path) -> str:
    """Return the path of a program such as `helm`, from these folders, .programs or the PATH."""
    assert FORBIDDEN not in os.environ, f"this test needs {name}: move it out of the quick part"
    path = os.pathsep.join(map(str, [*folders, INSTALLED, os.environ.get("PATH", "")]))
    found = shutil.which(name, path=path)
    assert found, f"{name} is missing here: run `make test-tools`"
    return found
