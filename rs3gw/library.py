"""Lets your own Python program use rs3gw's packages `cluster` and `replication` on a node.

Those packages need Django, configured with the settings of a node (one server of the object store).
So call `setup` first. Like the command `rs3gw shell`, it uses the first of these that applies:

1. the node that the `RS3GW_*` environment variables describe,
2. the node that `rs3gw setup` has created in the current folder,
3. a node of the demo (the trial cluster of `rs3gw demo`), if this machine has no real node,
4. the node that is installed as this machine's systemd service.
"""

import os
import sys

import django
from django.apps import apps

from rs3gw.common.environment import folder_node, systemd_node
from rs3gw.server.devcluster import demo_node

# The code that finds and reads the settings depends on which `rs3gw` command is running. Your
# program is no such command, so `setup` pretends to be this one.
_COMMAND = "shell"


def setup() -> None:
    """Find the node's settings, and set up Django with them; do nothing if Django is set up.

    Call this before you import anything that reads the node's database. If root calls it and the
    node is the systemd service, the whole process switches to the service's user.

    Raises:
        Rs3gwError: There is no node, or a setting is wrong; the message says what to do.
    """
    if apps.ready:
        return
    # Each `use_node_settings` looks for its kind of node, and points an environment variable at
    # that node's settings file, unless another node has been chosen already.
    folder_node.use_node_settings(_COMMAND)
    # A shell in which the user has activated a demo must never fall back to the machine's real
    # node. Test for such a shell first, because the demo's `use_node_settings` can change the
    # environment variable that shows it.
    was_demo_activated = demo_node.is_active()
    demo_node.use_node_settings(args=[_COMMAND])
    if not was_demo_activated:
        systemd_node.use_node_settings(_COMMAND)
    os.environ.setdefault("DJANGO_SETTINGS_MODULE", "rs3gw.settings")
    # The settings read the name of the command from `sys.argv`, so hide the program's arguments.
    program_arguments = sys.argv[1:]
    sys.argv[1:] = [_COMMAND]
    try:
        django.setup()
    finally:
        sys.argv[1:] = program_arguments
    # Import this only now that Django is set up.
    from rs3gw.common import identity

    # This raises an error if the data directory has no node.
    identity.load()
