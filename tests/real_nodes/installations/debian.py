"""Boots machines from the file systems that .ci/debian.sh makes. They reach only each other."""

import os
import shlex
import shutil
import signal
import socket
import subprocess
import tempfile
from contextlib import ExitStack, contextmanager, suppress
from itertools import count
from pathlib import Path

import psutil

from tests.helpers.servers import wait_until
from tests.helpers.source_files import ROOT

SYSTEMS = ROOT / ".machines"
SECONDS = 180
COMMAND_SECONDS = 900
# Also when the tests are killed.
ENDS_WITH_TESTS = ("setpriv", "--pdeathsig", "KILL")
VARIABLES = {
    "PATH": "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin",
    "HOME": "/root",
    "LANG": "C.UTF-8",
    "AWS_EC2_METADATA_DISABLED": "true",
}
_cables = count()


def _own_control_group():
    mounts = [one.mountpoint for one in psutil.disk_partitions(all=True) if one.fstype == "cgroup2"]
    assert mounts, "systemd needs control groups of version 2, and none are mounted"
    return Path(mounts[0] + Path("/proc/self/cgroup").read_text().rpartition("0::")[2].strip())


def _copy_checkout(target):
    words = ["git", "ls-files", "-z", "--cached", "--others", "--exclude-standard", ":!tests"]
    for name in subprocess.check_output(words, cwd=ROOT, text=True).split("\0"):
        if (ROOT / name).is_file():
            (target / name).parent.mkdir(parents=True, exist_ok=True)
            shutil.copy(ROOT / name, target / name, follow_symlinks=False)


class Network:
    """A switch. Its machines have this checkout in /root/rs3gw, and a common folder, /share."""

    def __init__(self, folder, switch):
        self.folder, self._switch = folder, switch
        self.share = folder / "share"
        self.share.mkdir()
        self.layers = [folder / "checkout", SYSTEMS / "server"]
        _copy_checkout(folder / "checkout/root/rs3gw")

    def plug_in(self, pid, address):
        """Return the name of the cable. An address keeps its MAC, which others have cached."""
        cable, mac = f"cable{next(_cables)}", f"02:00:{socket.inet_aton(address).hex(':')}"
        self._link(f"add {cable} up master switch type veth peer eth0 address {mac} netns {pid}")
        return cable

    def unplug(self, cable):
        self._link(f"delete {cable}")

    def _link(self, line):
        words = ["nsenter", f"--target={self._switch.pid}", "--net", "ip", "link", *line.split()]
        subprocess.run(words, check=True)

    @contextmanager
    def machine(self, name, address, layers=()):
        """Yield a new machine that has booted, with further layers of files."""
        folder = Path(tempfile.mkdtemp(dir=self.folder), name)
        folder.mkdir()
        made = Debian(self, folder, address, [*layers, *self.layers])
        try:
            made.boot()
            made.write("/etc/hosts", f"127.0.0.1 localhost\n127.0.1.1 {name}\n")
            yield made
        finally:
            made.cut_power()


@contextmanager
def new_network():
    assert os.geteuid() == 0, "only root can boot machines"
    assert (SYSTEMS / ".installed").exists(), "run `make test-part PART=installations`"
    script = "ip link add switch up type bridge && echo ready && exec cat"
    pipes = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE}
    with ExitStack() as stack:
        folder = stack.enter_context(tempfile.TemporaryDirectory(prefix="run-", dir=SYSTEMS))
        words = ["unshare", "--net", "sh", "-c", script]
        switch = stack.enter_context(subprocess.Popen(words, start_new_session=True, **pipes))
        assert switch.stdout.readline(), "this machine cannot make network namespaces"
        yield Network(Path(folder), switch)


class Debian:
    """`variables` are those of its root's shell."""

    def __init__(self, network, folder, address, layers):
        self.folder, self.address, self.variables = folder, address, dict(VARIABLES)
        self._network, self._layers = network, layers
        self._group = _own_control_group() / f"rs3gw-{folder.parent.name}"
        self._parent = self._systemd = self._cable = None

    def boot(self):
        self._group.mkdir()
        words = ["sh", "-c", 'echo $$ > "$0/cgroup.procs" && exec "$@"', self._group]
        words += [*ENDS_WITH_TESTS, "unshare", "--kill-child", "--cgroup", "--ipc", "--mount"]
        words += ["--net", "--pid", "--uts", "bash", Path(__file__).with_name("boot.sh")]
        words += [self.folder, ":".join(map(str, self._layers)), self._network.share]
        with (self.folder / "boot.log").open("wb") as log:
            streams = {"stdin": subprocess.DEVNULL, "stdout": log, "stderr": log}
            self._parent = psutil.Popen(words, env=VARIABLES, start_new_session=True, **streams)
        wait_until(self._find_systemd, seconds=SECONDS, what="the start of systemd")
        self._cable = self._network.plug_in(self._systemd.pid, self.address)
        self.run(f"ip address add {self.address}/14 dev eth0 && ip link set eth0 up")
        self.wait_for("systemctl is-active multi-user.target")

    def _find_systemd(self):
        assert self._parent.poll() is None, (self.folder / "boot.log").read_text()
        found = [child for child in self._parent.children() if child.name() == "systemd"]
        self._systemd = found[0] if found else None
        return bool(found)

    def _unplug(self):
        """Otherwise its network would live on with its last sockets, and answer for its address."""
        if self._cable:
            self._network.unplug(self._cable)
        self._cable = None

    def reboot(self):
        self._unplug()
        # To systemd, this signal is the power button.
        self._systemd.send_signal(signal.SIGRTMIN + 4)
        self._parent.wait(SECONDS)
        self.cut_power()
        self.boot()

    def cut_power(self):
        if self._parent is None:
            return
        self._unplug()
        with suppress(psutil.NoSuchProcess):
            (self._systemd or self._parent).kill()
        self._parent.wait(SECONDS)
        self._parent = self._systemd = None
        events = self._group / "cgroup.events"
        wait_until(lambda: "populated 0" in events.read_text(), seconds=SECONDS, what="the end")
        for group, _, _ in os.walk(self._group, topdown=False):
            Path(group).rmdir()

    def attempt(self, script, **source):
        """Run commands in the checkout, up to the first that fails; return status and output."""
        words = ["nsenter", f"--target={self._systemd.pid}", "--ipc", "--mount", "--net", "--pid"]
        words += ["--uts", "bash", "-ec", f"cd /root/rs3gw\n{script}"]
        done = subprocess.run(
            words,
            env=self.variables,
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            text=True,
            errors="replace",
            timeout=COMMAND_SECONDS,
            start_new_session=True,
            **(source or {"stdin": subprocess.DEVNULL}),
        )
        return done.returncode, done.stdout.strip()

    def run(self, script, **source):
        status, printed = self.attempt(script, **source)
        assert status == 0, self._report(script, printed)
        return printed

    def wait_for(self, script):
        """Repeat commands until they succeed."""
        attempt = f"printed=$(bash -ec {shlex.quote(script)} 2>&1)"
        give_up = f'((SECONDS < {2 * SECONDS})) || {{ echo "$printed"; exit 1; }}'
        return self.run(f'until {attempt}; do {give_up}; sleep 0.3; done; echo "$printed"')

    def write(self, path, text):
        self.run(f"install -D -m 644 /dev/stdin {path}", input=text)

    def _report(self, script, printed):
        journal = self.attempt("journalctl --no-pager --output cat --lines 40")[1]
        return f"{self.folder.name}# {script}\n{printed}\n\nIts journal:\n{journal}"


def s3_curl(key, secret, region="us-east-1"):
    """Return a command that signs its request; `aws` takes a second to start."""
    signed = f"--aws-sigv4 aws:amz:{region}:s3 --user {shlex.quote(f'{key}:{secret}')}"
    return f"curl -sS --fail-with-body {signed} -H x-amz-content-sha256:UNSIGNED-PAYLOAD"


def get_python(machine):
    """Follow the guide, as a reader whose files are private by default."""
    machine.run(f"umask 077\n{blocks_after('install.md', '## Get Python')[0]}")


def blocks_after(page, words):
    """Return the blocks of shell commands that follow some words on a page of the guide."""
    text = (ROOT / "docs/guide" / page).read_text()
    return [block.partition("```")[0] for block in text[text.index(words) :].split("```sh\n")[1:]]
