"""The entry point of `rs3gw` and `manage.py`."""

import contextlib
import gc
import os
import signal
import sys

from rs3gw.common.build_info import commit, format_release
from rs3gw.common.environment import folder_node, offline_commands, systemd_node
from rs3gw.common.errors import Rs3gwError, SettingError
from rs3gw.remote.operations import ALSO_LOCAL, is_remote_command
from rs3gw.server.devcluster import demo_node


def main() -> None:
    """Run a command for another node, or a management command of this one."""
    if sys.argv[1:2] == ["setup"]:
        from rs3gw.setup import command

        sys.exit(command.main(sys.argv[2:]))
    if not offline_commands.is_offline(sys.argv[1:]):
        folder_node.use_node_settings(sys.argv[1])
    is_demo_shell = demo_node.is_active()
    demo_node.use_node_settings(sys.argv[1:])
    if is_remote_command(sys.argv[1:], os.environ):
        from rs3gw.remote.commands import run

        run(sys.argv[1:])
        return
    if os.getpid() == 1:
        # In a container the kernel drops signals that this process does not handle, and it takes
        # seconds until the command handles them. So exit as the kernel would elsewhere.
        signal.signal(signal.SIGTERM, lambda *_: os._exit(128 + signal.SIGTERM))
    if sys.argv[1:] in (["version"], ["--version"]):
        from rs3gw.version import VERSION

        print(format_release(VERSION, commit()))  # noqa: T201
        return
    # A trial `backup restore` in the demo's shell must not reach this machine's real node.
    if not is_demo_shell:
        systemd_node.use_node_settings(sys.argv[1] if len(sys.argv) > 1 else "help")
    offline_commands.drop_settings(sys.argv[1:])
    os.environ.setdefault("DJANGO_SETTINGS_MODULE", "rs3gw.settings")
    # Imports make no garbage, yet collections took a third of a start. See `ServerConfig.ready`.
    gc.disable()
    # REST framework imports this if it can, and psycopg with it: 9 MiB for fields that we lack.
    sys.modules["django.contrib.postgres.fields"] = None  # type: ignore[assignment]
    from django.core.management import execute_from_command_line

    from rs3gw.audit.command_recording import audit_command, system_user

    # Django's `changepassword` asks for this name too.
    os.environ.setdefault("LOGNAME", system_user())
    try:
        with audit_command(sys.argv[1:]):
            execute_from_command_line(sys.argv)
    except Rs3gwError as error:
        if isinstance(error, SettingError):
            _refuse_unknown_command(sys.argv[1])
        hint = "\nTo manage a remote node, use --url." if sys.argv[1] in ALSO_LOCAL else ""
        sys.exit(f"rs3gw: {error.message}{hint}")
    if sys.argv[1:] in ([], ["help"], ["--help"]):
        sys.stdout.write("\nFor a remote node: rs3gw --url https://node:9000 --help\n")


def _refuse_unknown_command(name: str) -> None:
    """Exit if a command is misspelled, which matters more than a setting that it would need."""
    import django
    from django.core.management import ManagementUtility, get_commands

    sys.argv[1:] = ["help"]
    offline_commands.drop_settings(sys.argv[1:])
    with contextlib.suppress(Rs3gwError):
        django.setup()
        if name not in get_commands():
            ManagementUtility().fetch_command(name)
    sys.argv[1:] = [name]


if __name__ == "__main__":
    main()
