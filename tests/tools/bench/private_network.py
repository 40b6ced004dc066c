"""A network namespace for a whole benchmark: its clients and all its servers share one loopback."""

import os
import shutil
import subprocess
import sys

from tests.faults.chaos.lab.shell import sh

# MinIO refuses loopback addresses for its members. This one exists only inside the namespace.
ADDRESS = "10.77.0.1"
INSIDE = "BENCH_IN_PRIVATE_NETWORK"


def enter():
    """Start this program again in a new network namespace; return whether it runs in one.

    That needs `unshare`, `ip`, and either root or a kernel that allows user namespaces.
    """
    if os.environ.pop(INSIDE, None):
        sh("ip", "link", "set", "lo", "up")
        sh("ip", "address", "add", f"{ADDRESS}/32", "dev", "lo")
        return True
    if not (shutil.which("unshare") and shutil.which("ip")):
        return False
    unshare = ["unshare", "--net", *(["--map-root-user"] if os.geteuid() else [])]
    trial = subprocess.run([*unshare, "ip", "link", "set", "lo", "up"], capture_output=True)
    if trial.returncode == 0:
        command = [*unshare, sys.executable, *sys.orig_argv[1:]]
        os.execvpe(command[0], command, os.environ | {INSIDE: "1"})
    return False
