"""Lets a Python program of your own use the packages `cluster` and `replication` on a node.

Those packages need Django, configured with the settings of a node (one server of the object store).
`setup` finds these settings as the command `rs3gw shell` does: in the environment, the current
folder, the demo (a trial cluster on this machine), or the systemd service, in that order.
"""

import os
import sys

import django
from django.apps import apps

from rs3gw.common.environment import folder_node, systemd_node
from rs3gw.server.devcluster import demo_node

# While the settings are found and read, the program pretends to be this `rs3gw` command.
_COMMAND = "shell"


def setup() -> None:
    """Load Django with the node that `rs3gw shell` would use here; do nothing if Django is loaded.

    Call this before you import anything that reads the node's database. If root calls it and the
    node is the systemd service, the whole process switches to the service's user.

    Raises:
        Rs3gwError: There is no node, or a setting is wrong; the message says what to do.
    """
    if apps.ready:
        return
    # Each `use_node_settings` puts the settings of its kind of node into the environment, if such a
    # node applies here.
    folder_node.use_node_settings(_COMMAND)
    # Ask first, because the next call can set or remove the variable that points at a demo. A shell
    # in which a demo was activated must never fall back to the machine's real node.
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
