"""What `rs3gw setup` tells the operator."""

import json
import os
import shlex
from collections.abc import Iterator
from pathlib import Path

from rs3gw.common.environment import rehearsal_mark
from rs3gw.common.units import format_bytes
from rs3gw.setup import node_processes, setup_steps
from rs3gw.setup.core.choices import DEFAULT_REGION, Choices
from rs3gw.setup.found_backup import FROM_DISKS, FoundBackup
from rs3gw.setup.node_files import NodeFiles
from rs3gw.setup.setup_steps import ADMIN_USER, Outcome
from rs3gw.setup.wanted_settings import ADVERTISED, NAME, s3_port
from rs3gw.storage.core.disk_states import MARKER_NAME

HEADLINES = {
    Outcome.NEW_REGION: "{node} is the first node of {region}.",
    Outcome.JOINED: "{node} has joined {region}, and accepts its logins and keys.",
    Outcome.RESTORED: "{node} is the first node of {region}, with its old logins and keys.",
    Outcome.REHEARSAL: "{node} is a rehearsal of {region}, with its logins and keys.",
    Outcome.CHANGED: "{node} in {region} has new settings.",
    Outcome.UNCHANGED: "{node} in {region} is set up already. Its settings are unchanged.",
}


def summary(files: NodeFiles, outcome: Outcome) -> Iterator[str]:
    values = files.values()
    if outcome is Outcome.REHEARSAL:
        values.pop("RS3GW_PUBLIC_URL", None)
    region = values.get("RS3GW_REGION", DEFAULT_REGION)
    yield HEADLINES[outcome].format(node=values.get(NAME, "The node"), region=region)
    scheme = "https" if values.get("RS3GW_TLS_CERT") else "http"
    host = values.get(ADVERTISED, "").rpartition(":")[0] or "127.0.0.1"
    url = values.get("RS3GW_PUBLIC_URL", f"{scheme}://{host}:{s3_port(values)}").rstrip("/")
    yield f"  S3        {url}"
    yield f"  admin     {url}/admin/"
    if outcome is Outcome.NEW_REGION:
        names = ("admin_password", "access_key", "access_secret")
        password, key, secret = (files.secret(name).read_text("utf-8").strip() for name in names)
        yield f"  login     user {ADMIN_USER} password {password}"
        yield f"  S3 key    access key {key} secret {secret}"
    yield f"  settings  {files.settings}"
    yield f"  secrets   {files.secrets}"
    if outcome is Outcome.JOINED:
        yield from _used_disk_lines(values.get("RS3GW_BODY_DIRS", ""), values.get(NAME, ""))
    proxies = {"HTTPS_PROXY", "https_proxy"}
    if files.is_service and proxies.isdisjoint(values) and (found := proxies & set(os.environ)):
        yield "This shell has a proxy. If alerts and backups need it, give it to the service:"
        yield f'  rs3gw setup --set HTTPS_PROXY="${min(found)}"'


def _used_disk_lines(listed: str, name: str) -> Iterator[str]:
    """Yield advice on the `listed` disks that have files of the node `name` or of another node."""
    owners = {disk: _owner_of(disk) for disk in filter(None, map(str.strip, listed.split(",")))}
    if own := [disk for disk, owner in owners.items() if owner == name]:
        yield (
            f"Once it has copied the index, it takes back {', '.join(own)} with their objects. "
            "`rs3gw disks` shows that. As the last step, run `rs3gw unknown-files`: it lists the "
            "files of writes that no other node knows of. Export them, or delete them."
        )
    for disk, owner in owners.items():
        if owner not in ("", name):
            yield f"{disk} is a disk of {owner}. If that member is dead, run once {name} is active:"
            yield f"  rs3gw disks add {shlex.quote(disk)}"


def _owner_of(disk: str) -> str:
    """Return the node that a disk's marker file names; "" without a readable marker."""
    try:
        return str(json.loads(Path(disk, MARKER_NAME).read_bytes())["node_id"])
    except OSError, ValueError, LookupError, TypeError:
        return ""


def warnings(choices: Choices) -> Iterator[str]:
    for disk in choices.disks:
        if Path(disk).stat().st_dev == Path("/").stat().st_dev:
            yield f"{disk} is on the system's disk. Is the right disk mounted there?"
    if names := sorted(name for name in os.environ if name.startswith("RS3GW_")):
        yield f"This shell sets {', '.join(names)}. Setup ignored that; other commands do not."


def after_recovery(files: NodeFiles) -> Iterator[str]:
    """Yield the further steps for the operator, if the recovered node is still unconfirmed."""
    if setup_steps.is_unconfirmed(files):
        yield "Then confirm it. Until you do, its index is not on its disks:\n  rs3gw confirm"
        yield "The files of objects that are newer than the index stay: see `rs3gw unknown-files`."


def after_restore(files: NodeFiles, backup: FoundBackup) -> Iterator[str]:
    if FROM_DISKS in backup.options:
        yield from after_recovery(files)
        return
    body_bytes, free_bytes = backup.body_bytes, setup_steps.free_bytes(files)
    yield (
        "If the old nodes are gone for good, confirm this one, and let others join:\n"
        "  rs3gw confirm\n  rs3gw join-token create"
    )
    if body_bytes:
        yield "Keep the backup where it is: the region reads from it until it has all objects."
    if body_bytes > free_bytes:
        yield (
            f"The objects need {format_bytes(body_bytes)}, and this machine has room for "
            f"{format_bytes(free_bytes)}. Add nodes or disks right after the confirmation."
        )


def after_rehearsal(record: rehearsal_mark.Record) -> Iterator[str]:
    yield rehearsal_mark.EFFECT
    yield record.describe_time()
    yield "`rs3gw rehearsal check` reads every object."


def next_step(files: NodeFiles, outcome: Outcome) -> str:
    if not files.is_service and not node_processes.is_running(files):
        folder = files.settings.parent
        enter = "" if folder == Path.cwd() else f"cd {shlex.quote(str(folder))} && "
        flags = " --init --worker" if "RS3GW_SECRET_KEY_FILE" in files.values() else ""
        # A node that still runs does not answer at a new address, or with a new certificate.
        stop = "If the node runs, stop it first. " if outcome is Outcome.CHANGED else ""
        return f"{stop}Start the node with:\n  {enter}rs3gw serve{flags}"
    if not files.is_service and outcome is Outcome.CHANGED:
        return "Stop the node and start it again to apply them."
    if outcome is Outcome.REHEARSAL:
        return "The node is running."
    return "The node is running. `rs3gw checklist` shows what is left to do for production."
