"""Containers without an engine: `make image` installs into .image what the image has in /opt/rs3gw,
and bubblewrap starts processes there as the Dockerfile says.

A container has a file system of its own, which it can only read but for its volume and /tmp; its
first process has the number 1. Its network is that of this machine.
"""

import json
import os
import re
import signal
import subprocess
from pathlib import Path

from tests.guard import sitecustomize as guard
from tests.probe.cluster import ROOT

IMAGE = ROOT / ".image"
DOCKERFILE = (ROOT / "docker" / "Dockerfile").read_text(encoding="utf-8").replace("\\\n", "")
PREFIX, VOLUME = "/opt/rs3gw", "/var/lib/rs3gw"
# As `docker run --user` and OpenShift have it: a user whom the image does not know.
UID = 12345


def _instruction(name):
    """Return what follows an instruction where the Dockerfile gives it last."""
    text = re.findall(rf"^{name} (.+)$", DOCKERFILE, re.MULTILINE)[-1]
    return text.replace(PREFIX, str(IMAGE))


def _words(text):
    return json.loads(text[text.index("[") :])


def programs():
    """Return the options for a root with Debian's programs and this installation, to read only."""
    assert (IMAGE / "venv/bin/rs3gw").exists(), "run `make image`"
    home = re.search(r"^home = (.+)/bin$", (IMAGE / "venv/pyvenv.cfg").read_text(), re.MULTILINE)[1]
    own = [Path(home), IMAGE, Path(guard.__file__).parent]
    # Those that bubblewrap makes by itself, others could not enter.
    folders = sorted({parent for path in own for parent in path.parents if parent.name})
    # First of all, because the checkout may lie in /tmp.
    options = ["--proc", "/proc", "--dev", "/dev", "--tmpfs", "/tmp"]
    options += [word for path in folders for word in ("--perms", "0755", "--dir", path)]
    options += [word for path in ("/usr", *own) for word in ("--ro-bind", path, path)]
    for name in ("bin", "lib", "lib64", "sbin"):
        options += ["--symlink", f"usr/{name}", f"/{name}"]
    return options


def guarded():
    """Return the variables with which a process does not leave this machine either."""
    kept = {name: os.environ[name] for name in (guard.NAMESPACE, guard.REFUSED)}
    return kept | {"PYTHONPATH": str(Path(guard.__file__).parent)}


def environment(variables):
    """Return the options that set these variables and no others."""
    return ["--clearenv", *(word for n, v in variables.items() for word in ("--setenv", n, v))]


def _run(run, volume, words, settings, mounts=None, **options):
    user = ["--unshare-user", "--uid", str(UID), "--gid", "0", "--unshare-pid", "--as-pid-1"]
    refused = os.environ[guard.REFUSED]
    files = [*programs(), "--ro-bind", "/etc", "/etc"]
    files += ["--bind", refused, refused, "--bind", volume, VOLUME]
    for path, source in (mounts or {}).items():
        files += ["--ro-bind", source, path]
    pairs = [pair.split("=", 1) for pair in _instruction("ENV").split()]
    variables = environment(dict(pairs) | guarded() | settings)
    start = ["bwrap", *user, "--die-with-parent", "--chdir", VOLUME]
    command = map(str, [*start, *files, "--remount-ro", "/", *variables, *words])
    return run([*command], **options)


def start(volume, log, words=(), mounts=None, **settings):
    """Start a container.

    Args:
        volume: The folder that is its volume.
        log: File for what it prints.
        words: Its command; that of the image when there are none.
        mounts: Other folders by the paths at which it can read them.
        **settings: Variables beside those of the image.
    """
    command = _words(_instruction("ENTRYPOINT")) + (list(words) or _words(_instruction("CMD")))
    with log.open("ab") as output:
        return _run(
            subprocess.Popen,
            volume,
            command,
            settings,
            mounts=mounts,
            stdout=output,
            stderr=output,
        )


def first_process(container):
    """Return the process id of a container's first process, 0 before there is one."""
    children = Path(f"/proc/{container.pid}/task/{container.pid}/children").read_text().split()
    return int(children[0]) if children else 0


def stop(container, seconds=60):
    """Ask a container to stop as an engine does, and return its status."""
    os.kill(first_process(container), signal.SIGTERM)
    return container.wait(seconds)


def is_healthy(volume, **settings):
    """Run the health check as an engine does."""
    command = _words(_instruction("HEALTHCHECK"))
    done = _run(subprocess.run, volume, command, settings, capture_output=True, timeout=30)
    return done.returncode == 0
