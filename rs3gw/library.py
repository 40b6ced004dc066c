"""Lets a Python program of your own use the packages `cluster` and `replication` on a node."""

import os
import sys

import django
from django.apps import apps

from rs3gw.common.environment import folder_node, systemd_node
from rs3gw.server.devcluster import demo_node

_COMMAND = "shell"


def setup() -> None:
    """Load Django with the node that `rs3gw shell` would use here. In that shell, do nothing.

    Call this before you import anything that reads the node's database.

    Raises:
        Rs3gwError: There is no node, or a setting is wrong; the message says what to do.
    """
    if apps.ready:
        return
    folder_node.use_node_settings(_COMMAND)
    is_demo_shell = demo_node.is_active()
    demo_node.use_node_settings([_COMMAND])
    if not is_demo_shell:
        systemd_node.use_node_settings(_COMMAND)
    os.environ.setdefault("DJANGO_SETTINGS_MODULE", "rs3gw.settings")
    # The settings depend on the command, and must not take the program's arguments for one.
    arguments, sys.argv[1:] = sys.argv[1:], [_COMMAND]
    try:
        django.setup()
    finally:
        sys.argv[1:] = arguments
    from rs3gw.common import identity

    identity.load()
