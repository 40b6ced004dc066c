"""Starts a command on a Linux machine: finds the node's settings and user, and loads Django."""

import gc
import logging
import os
import shlex
import signal
import sys
from functools import partial
from importlib import import_module
from importlib.util import find_spec
from pathlib import Path
from typing import TYPE_CHECKING

from rs3gw.command_line import catalog, help_page, routing
from rs3gw.common import path_checks, terminal
from rs3gw.common.environment import folder_node, offline_commands, silent_drives, systemd_node
from rs3gw.common.errors import Rs3gwError
from rs3gw.server import data_volume, free_memory, minio_command, runserver_command
from rs3gw.server.devcluster import demo_node
from rs3gw.start import drive_layout, folders
from rs3gw.start.core import new_nodes
from rs3gw.start.core.evidence import Reach, StartCommand

if TYPE_CHECKING:
    from rs3gw.command_line.client import LocalNode

NOT_RUNNING = "rs3gw: This node is not running. What it knows of other nodes may be out of date.\n"


def run_on_machine(args: list[str]) -> None:
    """Run a command that `--url` does not send elsewhere."""
    args = routing.management_words(minio_command.translate(args))
    drive_layout.follow_data_dir_variable()
    if not offline_commands.is_offline(args):
        folder_node.use_node_settings(args[0])
    args = runserver_command.translate(args)
    if _starts_node(args):
        free_memory.keep_for_reuse()
        if folder := os.environ.get("RS3GW_DATA_DIR"):
            _prepare_data_volume(Path(folder))
    is_demo_shell = demo_node.is_active()
    demo_node.use_node_settings(args)
    if routing.uses_api(args):
        from rs3gw.command_line import commands

        commands.run(args, partial(_open_local_api, is_demo_shell=is_demo_shell))
    else:
        _prepare_django(args, is_demo_shell=is_demo_shell)
        _run_management_command(args)


def _prepare_data_volume(folder: Path) -> None:
    """Make the data directory usable, or exit with advice if it hangs or cannot be written.

    This runs before the settings are read, because they would hang or fail on such a folder.
    """
    [found] = silent_drives.ask_each([folder], folders.look) or [folders.silent(folder)]
    if found.reach in {Reach.SILENT, Reach.UNMOUNTED}:
        sys.exit(f"rs3gw: {new_nodes.why_unknown(found)}")
    # Leave a folder with another store's data alone, so that its files keep their owner. The start
    # refuses that folder later.
    if found.trace is None or found.trace.store == new_nodes.OUR_STORE:
        data_volume.prepare(folder)


def _starts_node(args: list[str]) -> bool:
    return args[:1] in (["serve"], ["worker"]) and routing.HELP.isdisjoint(args)


def _prepare_django(args: list[str], *, is_demo_shell: bool) -> None:
    # The settings depend on the command.
    sys.argv[1:] = args
    if os.getpid() == 1:
        # In a container the kernel drops signals that this process does not handle, and it takes
        # seconds until the command handles them. So exit as the kernel would elsewhere.
        signal.signal(signal.SIGTERM, lambda *_: os._exit(128 + signal.SIGTERM))
    # A trial `backup restore` in the demo's shell must not reach this machine's real node.
    if not is_demo_shell:
        systemd_node.use_node_settings(args[0] if args else "help")
    offline_commands.drop_settings(args)
    os.environ.setdefault("DJANGO_SETTINGS_MODULE", "rs3gw.settings")
    # Imports make no garbage, yet collections took a third of a start. See `ServerConfig.ready`.
    gc.disable()


def _load_urls() -> None:
    """Import the admin and the API. The garbage collector scans them neither now nor at exit."""
    gc.disable()
    import_module("rs3gw.urls")
    gc.freeze()
    gc.enable()


def _open_local_api(command: str, *, is_demo_shell: bool) -> LocalNode:
    import click
    import django
    from django.conf import settings

    if command == "takeover remove-files":
        from rs3gw.importing.takeover import file_deletion

        file_deletion.start_root_helper()
    _prepare_django(command.split(), is_demo_shell=is_demo_shell)
    refusal = click.ClickException if catalog.has_management_name(command) else click.UsageError
    if not routing.is_on_node(os.environ):
        raise refusal(_no_node_here(command, click.get_current_context().params.get("token_", "")))
    from rs3gw.common import data_location, data_owner, identity

    try:
        django.setup()
        data_owner.switch_user()
        _load_urls()
        identity.load()
    except Rs3gwError as error:
        raise refusal(f"{error.message}\nTo manage a remote node, use --url.") from None
    from rs3gw.server.local_api import LocalApi

    logging.disable(logging.INFO)
    # That limit protects web processes. The exports of a MinIO may be larger.
    settings.DATA_UPLOAD_MAX_MEMORY_SIZE = None
    # A command may be the first to run on a copied data directory.
    data_location.detect_copy()
    if not data_location.may_be_in_use():
        try:
            _ask_for_start(StartCommand.COMMAND)
        except Rs3gwError as error:
            raise click.ClickException(error.message) from None
        sys.stderr.write(NOT_RUNNING)
    return LocalApi(command)


def _way_of_lower_command(args: list[str]) -> StartCommand | None:
    """Return the kind of start that `join` or `backup restore` needs; None for other commands.

    These two commands live in packages that may not import `rs3gw.start`, so they are started here.
    """
    if offline_commands.is_offline(args):
        return None
    if args[:1] == ["join"]:
        return StartCommand.JOIN
    return StartCommand.RESTORE if args[:2] == ["backup", "restore"] else None


def _ask_for_start(way: StartCommand) -> None:
    """Load Django and run the start; raise `Rs3gwError` if the start is refused."""
    import django
    from django.apps import apps

    if not apps.ready:
        django.setup()
    from rs3gw.start import starting

    starting.start(way)


def _no_node_here(command: str, token: str) -> str:
    if path_checks.seems_to_exist(systemd_node.SETTINGS.parent):
        advice = "For this machine's service, use sudo and set no RS3GW_ variable."
    elif command == "mirror join":
        advice = (
            "To make this machine the second site, run as root:\n"
            f"rs3gw setup {shlex.quote(token)} --systemd\n"
            "Without --systemd, the node is made in this folder."
        )
    else:
        advice = "Run this in the folder of a node; `rs3gw setup` makes one."
    return (
        f"No node was found here. {advice}\n"
        f"To manage a remote node, use --url https://node:9000, or set {routing.URL}."
    )


def _run_management_command(args: list[str]) -> None:
    from django.core.management import execute_from_command_line

    from rs3gw.audit.command_recording import audit_command, system_user

    # Django's `changepassword` asks for this name too.
    os.environ.setdefault("LOGNAME", system_user())
    try:
        _refuse_unknown_command(args)
        if way := _way_of_lower_command(args):
            _ask_for_start(way)
        run = _run_without_apps if args[:1] == ["devcluster"] else execute_from_command_line
        with audit_command(args):
            run(["rs3gw" if _is_module() else sys.argv[0], *args])
    except Rs3gwError as error:
        sys.exit(terminal.wrap_error(f"rs3gw: {error.message}"))
    if args in ([], ["help"], ["--help"]):
        sys.stdout.write("\n`rs3gw help --all` lists all commands, which manage.py runs too.\n")


def _run_without_apps(line: list[str]) -> None:
    """Run a command that only starts other processes: loading the apps is most of a start."""
    from django.core.management import load_command_class

    gc.enable()
    load_command_class("rs3gw.server", line[1]).run_from_argv(line)


def _is_module() -> bool:
    return sys.argv[0].endswith("__main__.py")


def _refuse_unknown_command(args: list[str]) -> None:
    """Exit if a command is misspelled, which matters more than a setting that it would need."""
    name = args[0] if args else "help"
    if name in ("help", *routing.HELP, *routing.COMMANDS, *catalog.FORMER_NAMES):
        return
    from django.core.management import find_commands

    from rs3gw.django_settings import INSTALLED_APPS

    for app in filter(str.islower, ("django.core", *INSTALLED_APPS)):
        spec = find_spec(app)
        folders = (spec and spec.submodule_search_locations) or ()
        if any(name in find_commands(f"{folder}/management") for folder in folders):
            return
    sys.exit(terminal.wrap_error(help_page.no_such_command(name)))
