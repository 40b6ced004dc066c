"""Lets the operator of a region's first node choose another protection than the default."""

import json
import sys
from dataclasses import replace
from pathlib import Path

import click

from rs3gw.bodies.core import schemes
from rs3gw.common import path_checks
from rs3gw.setup import node_processes
from rs3gw.setup.core.choices import Choices, SetupError
from rs3gw.setup.node_files import NodeFiles
from rs3gw.storage.core.disk_states import Disk, DiskState, DiskUse, by_drive
from rs3gw.storage.core.pieces import PARITY_MAX
from rs3gw.storage.disks import shared_space

FLAG = "--survive-disks"
SETTING = "RS3GW_INIT_PROTECTION_DISKS"


def choose(choices: Choices, given: int | None, *, is_new: bool) -> int | None:
    """Return how many disks may fail, by the flag or a person's answer; None without either."""
    if given and choices.join_token:
        raise SetupError(
            f"A node that joins follows its region. Leave out {FLAG}, and run "
            "`rs3gw protection set` once it has joined."
        )
    if choices.join_token or not is_new:
        return given
    count = _disk_count(choices)
    if given and given >= count:
        raise SetupError(
            f"{FLAG} {given} needs {given + 1} disks, and this node has {count}. Name more with "
            "--disks; folders on one file system or drive count as one. Nothing was changed."
        )
    if given is not None or count < 2 or not (sys.stdin.isatty() and sys.stdout.isatty()):
        return given
    click.echo(_offer(count))
    allowed = click.IntRange(0, min(count - 1, PARITY_MAX))
    return int(click.prompt("How many disks may fail", _proposed(count), type=allowed))


def with_refusal(choices: Choices, disks: int | None) -> Choices:
    """Put a choice of no protection into the node's settings, so that it gets no default."""
    if disks != 0 or choices.join_token:
        return choices
    return replace(choices, settings={SETTING: "0", **choices.settings})


def about_default(choices: Choices) -> list[str]:
    """Return what a new node gets whose operator has chosen nothing."""
    count = _disk_count(choices)
    if count < 2 or any(name.startswith("RS3GW_INIT_PROTECTION_") for name in choices.settings):
        return []
    return [f"Any one of the {count} disks may fail. `rs3gw protection set` changes that."]


def raise_to(files: NodeFiles, disks: int) -> list[str]:
    """It never lowers the protection, so that running setup again stays safe."""

    def run(*words: str) -> str:
        return node_processes.answer_of(files, "protection", *words, "--json")

    with node_processes.running(files):
        wanted = json.loads(run())["wanted"]
        if wanted["disks"] < disks:
            kept = ["--copies-only"] if wanted["is_set"] and wanted["copies_only"] else []
            run("set", f"--disks={disks}", *kept, "--yes")
            wanted = json.loads(run())["wanted"]
    gaps = (f"- {text}" for text in wanted["not_covered"])
    return [
        f"Wanted: {wanted['headline'].lower()}. {wanted['detail']}",
        *(["Not covered:"] if wanted["not_covered"] else []),
        *gaps,
    ]


def _disk_count(choices: Choices) -> int:
    """Return on how many separate drives the chosen folders lie, at least 1.

    A folder that does not exist yet will be on the file system of its nearest existing parent.
    """
    paths = (
        next(filter(path_checks.exists, (disk, *disk.parents))) for disk in map(Path, choices.disks)
    )
    working = Disk(id="", path="", use=DiskUse.IN_USE, state=DiskState.OK)
    disks = [replace(working, **shared_space.space_at(path)._asdict()) for path in paths]
    return max(1, len(by_drive(disks)))


def _proposed(count: int) -> int:
    return min(2, count // 2)


def _offer(count: int) -> str:
    disks = _proposed(count)
    scheme = schemes.choose(disks, 0, (schemes.Machine("", (2**40,) * count),))
    cost = float(scheme.cost) if scheme else disks + 1
    return (
        "Without protection, a disk that dies takes its objects with it.\n"
        f"If any {disks} of {count} equal disks may fail, large objects take {cost:.3g} times "
        "their size."
    )
