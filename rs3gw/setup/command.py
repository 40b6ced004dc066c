"""The flags of `rs3gw setup`, and the order of its steps."""

import re
import subprocess
import sys
import textwrap
from collections.abc import Iterable
from dataclasses import replace
from pathlib import Path
from typing import Any

import click

from rs3gw.common import path_checks
from rs3gw.common.environment import folder_node, rehearsal_mark, systemd_node
from rs3gw.common.errors import Rs3gwError
from rs3gw.common.installation import IS_INSTALLED, with_manual_paths
from rs3gw.common.private_file import locked_directory
from rs3gw.setup import (
    disk_protection,
    found_backup,
    minio_takeover,
    node_processes,
    questions,
    setup_report,
    setup_steps,
)
from rs3gw.setup.core.choices import Address, Choices, SetupError, checked_name, parse_setting
from rs3gw.setup.node_files import NodeFiles
from rs3gw.setup.setup_steps import Outcome
from rs3gw.storage.core.pieces import PARITY_MAX

COLUMNS = 100


@click.command(context_settings={"help_option_names": ["-h", "--help"]})
@click.argument("token_argument", metavar="[TOKEN]", required=False)
@click.option("--token", metavar="TOKEN", help="The same as the argument; - reads standard input.")
@click.option(
    "--region", metavar="NAME", help="Default: us-east-1; for a standby, the host's name."
)
@click.option(
    "--address",
    metavar="HOST[:PORT]",
    help="Where others reach this machine. S3 and the admin use the port, 9000 by default, and "
    "nodes the next one.",
)
@click.option("--disks", "--disk", metavar="FOLDER,...", multiple=True, help="Disks for objects.")
@click.option(
    disk_protection.FLAG,
    type=click.IntRange(0, PARITY_MAX),
    metavar="N",
    help="So many of the disks may fail. Default: a terminal is asked; otherwise one.",
)
@click.option("--name", metavar="NAME", help="The node's name. Default: the host's name.")
@click.option(
    "--write-mode",
    type=click.Choice(["async", "quorum", "sync"]),
    help="Whether a write waits for one node (default), a majority or all. Choose quorum for "
    "three nodes or more.",
)
@click.option("--set", "settings", metavar="NAME=VALUE", multiple=True, help="Any other setting.")
@click.option("--systemd", is_flag=True, help="Install the service and start it. Needs root.")
@click.option("--dir", "folder", metavar="FOLDER", help="Keep the node there. Default: here.")
@click.option(
    "--restore",
    metavar="DESTINATION",
    help="Bring a lost region back from its newest backup there.",
)
@click.option(
    "--recover",
    is_flag=True,
    help="Bring a node back from its disks. A new machine needs --disks.",
)
@click.option(
    rehearsal_mark.FLAG,
    is_flag=True,
    help="With --restore: only try it. The node changes nothing outside itself, and cannot be "
    "confirmed.",
)
@click.option("--key-file", type=click.File("rb"), help="The backup key, for --restore.")
@click.option("--at", metavar="TIME", help="With --restore: the newest backup up to then, in UTC.")
@click.option("--allow-damage", is_flag=True, help="With --restore: go on despite damaged packs.")
@click.option("--endpoint", metavar="URL", help="For s3://, the address of the S3 endpoint.")
@click.option("--signing-region", metavar="NAME", help="Its region; default us-east-1.")
@click.option("--access-key", metavar="KEY", help="The access key there.")
@click.option("--secret-key-file", type=click.File("rb"), help="A file with its secret key.")
def setup(*, systemd: bool, folder: str | None, **flags: Any) -> None:
    """Set up a node on this machine, or change its settings. Running it again is safe.

    Without a token, it starts a new region. A token from `rs3gw join-token create` adds the node
    to a region, and one from `rs3gw mirror invite` makes it a second site.
    """
    choices, files = _choices(flags), _files(folder, is_service=systemd)
    if flags["recover"] and setup_steps.can_recover_itself(
        files, has_key_file=bool(flags["key_file"])
    ):
        _recover(files, minio_takeover.adapt(choices, None, is_new=False), flags)
    else:
        _set_up(files, choices, flags)


def _recover(files: NodeFiles, choices: Choices, flags: dict[str, Any]) -> None:
    """Recover a node that still has its settings from its disks, start it, and say what is next."""
    key = found_backup.read_secret(flags["key_file"]) if flags["key_file"] else ""
    if files.is_service:
        node_processes.install_service()
    with locked_directory(files.settings.parent):
        setup_steps.recover(files, choices, key, allows_damage=flags["allow_damage"])
    _start_service(files, Outcome.RESTORED)
    _say([setup_report.next_step(files, Outcome.RESTORED), *setup_report.after_recovery(files)])


def _set_up(files: NodeFiles, choices: Choices, flags: dict[str, Any]) -> None:
    if flags["recover"]:
        choices = minio_takeover.adapt(choices, None, is_new=False)
    flags, choices = found_backup.with_recovery(flags, choices)
    found_backup.check_flags(flags, files, has_token=choices.token is not None)
    if flags["restore"]:
        setup_steps.require_empty(files, choices, is_rehearsal=flags["rehearsal"])
    if files.is_service:
        node_processes.install_service()
    backup = None
    if flags["restore"]:
        backup = _find_backup(flags)
        _say([backup.description, f"  {backup.file}"])
        choices = replace(choices, region=choices.region or backup.region)
    if sys.stdin.isatty() and not files.text():
        choices = questions.complete(choices)
    is_new = not (backup or files.text())
    choices = minio_takeover.adapt(choices, flags["survive_disks"], is_new=is_new)
    choices, survived_disks = _with_protection(choices, flags["survive_disks"], is_new=is_new)
    files.settings.parent.mkdir(parents=True, exist_ok=True)
    with locked_directory(files.settings.parent):
        if backup:
            outcome = setup_steps.restore(files, choices, backup)
        else:
            outcome = setup_steps.configure(files, choices)
    _say([*setup_report.summary(files, outcome), *setup_report.warnings(choices)])
    _start_service(files, outcome)
    _protect_disks(files, choices, outcome, survived_disks)
    if choices.mirror_token:
        setup_steps.join_mirror(files, choices.mirror_token)
        _say([f"This region has joined the mirror of {choices.mirror_token.region}."])
    if outcome is Outcome.REHEARSAL:
        _say(setup_report.after_rehearsal(setup_steps.time_first_start(files)))
    _say([setup_report.next_step(files, outcome)])
    if backup and outcome is Outcome.RESTORED:
        _say(setup_report.after_restore(files, backup))


def _with_protection(
    choices: Choices, given: int | None, *, is_new: bool
) -> tuple[Choices, int | None]:
    """Return the choices, and how many disks may fail; None if the node is to get the default."""
    # A takeover chooses the protection when it knows MinIO's, and the room.
    if minio_takeover.is_takeover(choices):
        return choices, 0
    disks = disk_protection.choose(choices, given, is_new=is_new)
    return disk_protection.with_refusal(choices, disks), disks


def main(argv: list[str]) -> int:
    try:
        setup.main(argv, prog_name="rs3gw setup")
    except (Rs3gwError, OSError, subprocess.TimeoutExpired) as error:
        _say([with_manual_paths(f"rs3gw: {error}")], is_error=True)
    return 1


def _start_service(files: NodeFiles, outcome: Outcome) -> None:
    """Install and start the systemd service, if the node is to run as one."""
    if files.is_service:
        node_processes.install_service()  # Again, so that it may write to the disks.
        _say(["Waiting for the service."])
        node_processes.start_service(files, must_restart=outcome is not Outcome.UNCHANGED)


def _protect_disks(files: NodeFiles, choices: Choices, outcome: Outcome, disks: int | None) -> None:
    if disks:
        _say(disk_protection.raise_to(files, disks))
    elif (
        disks is None
        and outcome is Outcome.NEW_REGION
        and (lines := disk_protection.about_default(choices))
    ):
        _say(lines)


def _find_backup(flags: dict[str, Any]) -> found_backup.FoundBackup:
    backup = found_backup.find(flags)
    if not flags["rehearsal"]:
        return backup
    spent = f"--spent-seconds={rehearsal_mark.process_age_seconds():.1f}"
    return replace(backup, options=[*backup.options, rehearsal_mark.FLAG, spent])


def _choices(flags: dict[str, Any]) -> Choices:
    token = flags["token_argument"] if flags["token"] is None else flags["token"]
    if token == "-":  # noqa: S105
        token = questions.read_pasted()
    if token == "":
        raise SetupError("The token is empty. Leave it out to start a new region.")
    is_other_source = token or any(flags[one] for one in ("restore", "at", "rehearsal", "endpoint"))
    if flags["recover"] and is_other_source:
        raise SetupError("--recover takes no token, --restore, --at, --rehearsal or --endpoint.")
    if flags["survive_disks"] and (flags["restore"] or flags["recover"]):
        raise SetupError(
            f"Leave out {disk_protection.FLAG}, and run `rs3gw protection set` once the restored "
            "node is confirmed."
        )
    settings = dict(map(parse_setting, flags["settings"]))
    if flags["write_mode"]:
        settings["RS3GW_REPLICATION_MODE"] = flags["write_mode"]
    return Choices(
        token=questions.parse_token(token or ""),
        region=checked_name(flags["region"]) if flags["region"] else "",
        name=checked_name(flags["name"]) if flags["name"] else "",
        address=Address.parse(flags["address"]) if flags["address"] else None,
        disks=questions.parse_disks(",".join(flags["disks"])),
        settings=settings,
    )


def _files(folder: str | None, *, is_service: bool) -> NodeFiles:
    """Return the node that is asked for, or else the one that other commands would act on."""
    if is_service and folder:
        raise SetupError(
            f"The service keeps its data in {systemd_node.DATA_DIR}. For another folder, use "
            "--set RS3GW_DATA_DIR=FOLDER instead of --dir."
        )
    if is_service:
        return NodeFiles.of_service()
    has_node = folder_node.find(Path(folder or "."))
    if (
        not (folder or has_node)
        and IS_INSTALLED
        and path_checks.seems_to_exist(systemd_node.SETTINGS.parent)
    ):
        return NodeFiles.of_service()
    return NodeFiles.in_folder(Path(folder or "."))


def _say(texts: Iterable[str], *, is_error: bool = False) -> None:
    """Print wrapped text. Indented lines and commands are for copying, and stay whole."""
    wrapper = textwrap.TextWrapper(COLUMNS, break_long_words=False, break_on_hyphens=False)
    for line in "\n".join(texts).split("\n"):
        glued = re.sub("`[^`]*`", lambda command: command[0].replace(" ", "\0"), line)
        whole = wrapper.fill(glued).replace("\0", " ")
        click.echo(line if line.startswith(" ") else whole, err=is_error)
