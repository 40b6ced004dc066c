"""The code of the last release. A process runs it if `VARIABLE` names its folder."""

import tempfile
from pathlib import Path

from tests.helpers.nodes.released_code import FORMAT_8, code_of
from tests.helpers.source_files import ROOT

VARIABLE = "LIFE_RELEASE"
FOLDER = ROOT / ".lives" / f"release-{FORMAT_8[:8]}"


def unpack():
    """It stays, so that Python compiles it only once."""
    if not FOLDER.exists():
        FOLDER.parent.mkdir(exist_ok=True)
        with tempfile.TemporaryDirectory(dir=FOLDER.parent) as scratch:
            code_of(FORMAT_8, Path(scratch, "code")).parent.rename(FOLDER)
