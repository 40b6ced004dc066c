"""Changes the choices of a setup whose disks are the drives of a stopped MinIO."""

import os
from collections.abc import Mapping
from dataclasses import replace
from pathlib import Path

from rs3gw.common.environment import minio_drives, minio_variables, restored_settings, silent_drives
from rs3gw.importing.minio.core import known_settings
from rs3gw.setup.core.choices import Choices, SetupError
from rs3gw.start import drive_layout

_OF_NEW_NODE = {
    # Other nodes could not read the objects that are still to be copied.
    "RS3GW_CLUSTER_ENABLED": "false",
    # MinIO's clients rely on these.
    "RS3GW_CORS_ORIGINS": "*",
    "RS3GW_ACCEPT_ANY_REGION": "true",
}


def adapt(choices: Choices, survived_disks: int | None, *, is_new: bool) -> Choices:
    """Put the node into a hidden folder on MinIO's drives; refuse one that MinIO could erase."""
    drives = list(map(Path, choices.disks))
    if silent := silent_drives.find(choices.disks, silent_drives.try_writing):
        raise SetupError(
            f"{silent_drives.describe(silent)} Nothing was changed. Bring that drive back or "
            "unmount it, and run this again."
        )
    if not drives or not drive_layout.survey(drives).is_beside_minio:
        for reason in filter(None, map(minio_drives.why_unsafe, drives if is_new else ())):
            raise SetupError(reason)
        return choices
    choices = replace(choices, disks=tuple(str(one / minio_drives.OWN_FOLDER) for one in drives))
    has_objects = any(os.access(one / minio_drives.SYSTEM_FOLDER, os.F_OK) for one in drives)
    if not (is_new and has_objects):
        return choices
    if choices.token:
        raise SetupError(
            "These disks have MinIO's objects, which only a new region can take over. Leave out "
            f"the token, or give --disks {','.join(choices.disks)} to leave MinIO alone."
        )
    wanted = _variables_of_minio()
    if not any(name.startswith(minio_drives.ROOT_KEY) for name in {**wanted, **choices.settings}):
        raise SetupError(
            "These disks have MinIO's objects. To take them over, run this with MinIO's variables, "
            "at least MINIO_ROOT_USER and MINIO_ROOT_PASSWORD: `set -a; . /etc/default/minio`. To "
            f"leave MinIO alone, give --disks {','.join(choices.disks)}."
        )
    wanted |= {**_OF_NEW_NODE, minio_drives.SETTING: ",".join(map(str, drives))}
    if origins := wanted.get("MINIO_API_CORS_ALLOW_ORIGIN"):
        wanted["RS3GW_CORS_ORIGINS"] = origins
    if minio_variables.wants_encryption():
        wanted["RS3GW_ENCRYPT_NEW_OBJECTS"] = "true"
    if survived_disks is not None:
        wanted["RS3GW_INIT_PROTECTION_DISKS"] = str(survived_disks)
    return replace(choices, settings={**wanted, **choices.settings})


def after_recovery(data_dir: Path, given: Mapping[str, str]) -> dict[str, str]:
    """Return the settings with which a recovered node goes on with its takeover, if it has one.

    Args:
        given: The settings from the command line, which win.
    """
    restored = restored_settings.load(data_dir)
    if minio_drives.SETTING not in restored:
        return {}
    return {**_variables_of_minio(), **restored, **given}


def _variables_of_minio() -> dict[str, str]:
    """Return the variables that the node must have, because its takeover depends on them."""
    minio_variables.resolve()
    found = {}
    for name, value in minio_variables.current().items():
        if value and name.isidentifier() and known_settings.is_read_by_takeover(name):
            # Only the name of an unknown variable counts, and its value may be a secret.
            is_unknown = known_settings.look_up_variable(name) is known_settings.Treatment.UNKNOWN
            found[name] = "set" if is_unknown else value
    return found


def is_takeover(choices: Choices) -> bool:
    return minio_drives.SETTING in choices.settings
