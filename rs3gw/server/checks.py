"""System check: variables that look like settings and are none."""

from typing import Any

from django.core.checks import CheckMessage, Warning

from rs3gw.common import env


def check_names(app_configs: Any, **_: Any) -> list[CheckMessage]:
    """Warn of RS3GW_* variables that this release does not read, such as misspelled ones."""
    return [
        Warning(
            f"{name} is no setting of this release, and has no effect.",
            hint=f"Did you mean {likely}?" if likely else "docs/settings.md names all settings.",
            id="server.W002",
        )
        for name, likely in env.unknown().items()
    ]
