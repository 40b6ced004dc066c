"""The git commit that this code was built from."""

import subprocess
from functools import lru_cache

from rs3gw.common import path_checks
from rs3gw.common.installation import HOME

# The wheel, the image and the installation on Debian have it; a checkout asks git.
FILE_NAME = "COMMIT"
GIT = ("git", "-c", f"safe.directory={HOME}", "-C", str(HOME), "rev-parse", "--short=9", "HEAD")


@lru_cache(maxsize=1)
def commit() -> str:
    """Return the short hash of the commit; "" if it is unknown."""
    try:
        return (HOME / FILE_NAME).read_text(encoding="ascii").strip()
    except OSError:
        pass
    if not path_checks.seems_to_exist(HOME / ".git"):
        return ""
    try:
        result = subprocess.run(GIT, capture_output=True, text=True, timeout=5, check=False)  # noqa: S603
    except OSError, subprocess.TimeoutExpired:
        return ""
    return result.stdout.strip()


def format_release(version: str, built_from: str) -> str:
    """Return a version with its commit, as people read it."""
    return f"{version} ({built_from})" if built_from else version
