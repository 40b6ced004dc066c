"""Adapts `rs3gw setup` to disks that are the drives of a stopped MinIO server.

A new node on such drives begins a *takeover*: it serves the objects from MinIO's files at once, and
copies them into its own format in the background. The node keeps its own files in the hidden folder
`.rs3gw` on each drive, because MinIO takes any visible folder for a bucket and could erase it.

`rs3gw setup` passes the operator's options and answers (`Choices`) through `adapt`. In this module,
a *drive* is a path as the operator has given it, such as /mnt/d1. A *disk* is the folder that the
node will use, such as /mnt/d1/.rs3gw. Without MinIO the two are the same.
"""

from collections.abc import Mapping, Sequence
from dataclasses import replace
from pathlib import Path

from rs3gw.common import path_checks
from rs3gw.common.environment import minio_drives, minio_variables, restored_settings, silent_drives
from rs3gw.importing.minio.core import known_settings
from rs3gw.setup.core.choices import Choices, SetupError
from rs3gw.start import drive_layout

# The default settings of a node that begins with a takeover.
_TAKEOVER_DEFAULTS = {
    # No other node may join, because it could not read the objects that are still to be copied.
    "RS3GW_CLUSTER_ENABLED": "false",
    # MinIO allows all origins and regions by default, and its clients rely on that.
    "RS3GW_CORS_ORIGINS": "*",
    "RS3GW_ACCEPT_ANY_REGION": "true",
}


def adapt(choices: Choices, survived_disks: int | None, *, is_new: bool) -> Choices:
    """Return the choices, adapted to MinIO if `choices.disks` names MinIO's drives.

    On MinIO's drives, each path is replaced by the drive's hidden folder. If a takeover begins, the
    settings for it are added too. Any other choices are returned unchanged.

    Args:
        survived_disks: How many disks may fail without loss of data; None if the operator has not
            said so.
        is_new: Whether a new node is being created. Only then does a takeover begin.

    Raises:
        SetupError: A drive hangs, MinIO could erase a chosen folder, or a takeover is asked for
            with a token for joining a region, or without MinIO's root credentials.
    """
    drives = list(map(Path, choices.disks))
    if hanging := silent_drives.find(choices.disks, silent_drives.try_writing):
        raise SetupError(
            f"{silent_drives.describe(hanging)} Nothing was changed. Bring that drive back or "
            "unmount it, and run this again."
        )
    # `is_beside_minio` is true if the drives have MinIO's files, or already have the hidden
    # folders, and no node uses their top folders.
    are_minio_drives = bool(drives) and drive_layout.survey(drives).is_beside_minio
    # Ordinary disks stay as they were chosen. But a new node must not use a folder that MinIO could
    # erase.
    if not are_minio_drives:
        unsafe_reasons = minio_drives.why_any_is_unsafe(drives) if is_new else []
        if unsafe_reasons:
            raise SetupError(unsafe_reasons[0])
        return choices
    # On MinIO's drives, the node's own files always go into the hidden folder.
    choices = replace(
        choices, disks=tuple(str(drive / minio_drives.OWN_FOLDER) for drive in drives)
    )
    # `SYSTEM_FOLDER` is MinIO's `.minio.sys`. Without it, there is nothing left to take over.
    has_minio_data = any(
        path_checks.may_exist(drive / minio_drives.SYSTEM_FOLDER) for drive in drives
    )
    begins_takeover = is_new and has_minio_data
    if not begins_takeover:
        return choices
    # A token makes the node join an existing cluster ("region"), or become its mirror.
    if choices.token:
        raise SetupError(
            "These disks have MinIO's objects, which only a new region can take over. Leave out "
            f"the token, or give --disks {','.join(choices.disks)} to leave MinIO alone."
        )
    return replace(choices, settings=_takeover_settings(choices, drives, survived_disks))


def _takeover_settings(
    choices: Choices, drives: Sequence[Path], survived_disks: int | None
) -> dict[str, str]:
    """Return all settings of a new node that takes over `drives`. The operator's settings win.

    Raises:
        SetupError: Neither MinIO's root user nor its password is given.
    """
    from_minio = _variables_of_minio()
    # `ROOT_KEY_VARIABLES` are MINIO_ROOT_USER and MINIO_ROOT_PASSWORD. Only the start of a name is
    # compared, so that MINIO_ROOT_USER_FILE counts too.
    given_names = {*from_minio, *choices.settings}
    if not any(name.startswith(minio_drives.ROOT_KEY_VARIABLES) for name in given_names):
        raise SetupError(
            "These disks have MinIO's objects. To take them over, run this with MinIO's variables, "
            "at least MINIO_ROOT_USER and MINIO_ROOT_PASSWORD: `set -a; . /etc/default/minio`. To "
            f"leave MinIO alone, give --disks {','.join(choices.disks)}."
        )
    settings = {**from_minio, **_TAKEOVER_DEFAULTS}
    # This is RS3GW_MINIO_DRIVES. Only a node with a takeover has this setting.
    settings[minio_drives.SETTING] = ",".join(map(str, drives))
    if origins := from_minio.get("MINIO_API_CORS_ALLOW_ORIGIN"):
        settings["RS3GW_CORS_ORIGINS"] = origins
    if minio_variables.wants_encryption():
        settings["RS3GW_ENCRYPT_NEW_OBJECTS"] = "true"
    if survived_disks is not None:
        settings["RS3GW_INIT_PROTECTION_DISKS"] = str(survived_disks)
    settings.update(choices.settings)
    return settings


def after_recovery(data_dir: Path, given: Mapping[str, str]) -> dict[str, str]:
    """Return the settings with which a node resumes its takeover after a recovery from its disks.

    The result is empty for a node without a takeover. Otherwise it merges three sources, of which
    the later wins: MinIO's variables in the environment, the restored settings, and `given`.

    Args:
        data_dir: The node's data directory, into which the recovery has restored the settings.
        given: The settings from the command line.
    """
    restored = restored_settings.load(data_dir)
    if minio_drives.SETTING not in restored:
        return {}
    return {**_variables_of_minio(), **restored, **given}


def _variables_of_minio() -> dict[str, str]:
    """Return the environment variables of MinIO that the node's takeover reads."""
    # This changes `os.environ` as MinIO does at its start: it loads MinIO's file of variables, and
    # copies the values of deprecated variable names to the current names.
    minio_variables.resolve()
    found = {}
    for name, value in minio_variables.current().items():
        if value and name.isidentifier() and known_settings.is_read_by_takeover(name):
            # For a variable that rs3gw does not know, it matters only that it is set. Its value may
            # be a secret, so the word "set" is stored instead.
            is_unknown = known_settings.look_up_variable(name) is known_settings.Treatment.UNKNOWN
            found[name] = "set" if is_unknown else value
    return found


def is_takeover(choices: Choices) -> bool:
    """Return whether the choices, as `adapt` has returned them, take over MinIO's drives."""
    return minio_drives.SETTING in choices.settings
