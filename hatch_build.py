"""Puts the commit that a wheel is built from into it, and into the source archive."""

import sys
import tempfile
from pathlib import Path
from typing import Any

from hatchling.builders.hooks.plugin.interface import BuildHookInterface


class CommitHook(BuildHookInterface):  # type: ignore[type-arg]
    """Adds the file that `rs3gw.common.build_info` reads."""

    def initialize(self, version: str, build_data: dict[str, Any]) -> None:
        """Write the file, and name it among those that are packed."""
        sys.path.insert(0, self.root)
        from rs3gw.common.build_info import FILE_NAME, commit

        self._folder = tempfile.TemporaryDirectory()
        file = Path(self._folder.name) / FILE_NAME
        file.write_text(commit(), encoding="ascii")
        place = f"rs3gw/{FILE_NAME}" if self.target_name == "wheel" else FILE_NAME
        build_data["force_include"][str(file)] = place

    def finalize(self, version: str, build_data: dict[str, Any], artifact_path: str) -> None:
        """Remove it again."""
        self._folder.cleanup()
