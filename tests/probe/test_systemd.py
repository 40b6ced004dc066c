"""`rs3gw systemd --install` as root, in a machine whose /etc and /var are the test's own.

Nothing here runs systemd. Its checker reads the services, and the test starts what they say.
"""

import os
import re
import shutil
import subprocess

import boto3

from tests.guard import sitecustomize as guard
from tests.probe import image
from tests.probe.cluster import free_base_port
from tests.servers import wait_until

START_SECONDS = 90
BEGINNINGS = ("passwd", "group", "shadow", "gshadow", "login.defs", "ld.so.cache", "localtime")
# Stands in for systemctl, so the node runs until the machine's command ends.
SYSTEMCTL = r"""#!/bin/sh
echo "$@" >> /var/systemctl.log
case $1 in start|restart) ;; *) exit 0 ;; esac
for unit in "$2" "$3"; do
    mkdir "/run/$unit" || continue
    setpriv --reuid=rs3gw --regid=rs3gw --init-groups \
        env $(sed -nE 's/^(Environment|ExecStart)=//p' "/etc/systemd/system/$unit") \
        > "/var/$unit.log" 2>&1 &
done
"""


class Machine:
    """Debian's programs and the installation of `make image`, with other files of its own."""

    def __init__(self, folder):
        self.folder = folder
        for name in ("etc/default", "etc/systemd/system", "var/lib"):
            (folder / name).mkdir(parents=True)
        for name in BEGINNINGS:
            shutil.copy(f"/etc/{name}", folder / "etc")

    def words(self, *command):
        """Return a command line that runs a command there."""
        refused = os.environ[guard.REFUSED]
        own = [
            word for name in ("etc", "var") for word in ("--bind", self.folder / name, f"/{name}")
        ]
        files = [*image.programs(), "--tmpfs", "/run", *own, "--bind", refused, refused]
        variables = image.guarded() | {"PATH": "/usr/sbin:/usr/bin:/sbin:/bin"}
        start = ["bwrap", "--unshare-pid", "--as-pid-1", "--die-with-parent", "--chdir", "/"]
        return [*map(str, [*start, *files, *image.environment(variables)]), *command]

    def run(self, *command):
        """Run a command as root and return what it printed."""
        done = subprocess.run(self.words(*command), capture_output=True, text=True, timeout=300)
        assert done.returncode == 0, done.stdout + done.stderr
        return done.stdout

    def rs3gw(self, *words):
        return self.run(str(image.IMAGE / "venv/bin/rs3gw"), *words)

    def start(self, service):
        """Start what a service starts, as its user and with its variables."""
        text = (self.folder / "etc/systemd/system" / service).read_text()
        found = dict(re.findall(r"^(\w+)=(.+)$", text, re.MULTILINE))
        user = ["setpriv", f"--reuid={found['User']}", f"--regid={found['Group']}", "--init-groups"]
        command = [*user, "env", found["Environment"], *found["ExecStart"].split()]
        with (self.folder / service).open("wb") as log:
            return subprocess.Popen(self.words(*command), stdout=log, stderr=log)


def test_systemd_services_run_node_and_root_can_manage_it(tmp_path):
    assert os.geteuid() == 0, "services are installed by root: run this test as root"
    machine = Machine(tmp_path / "machine")
    said = machine.rs3gw("systemd", "--install")
    assert "systemctl enable --now rs3gw-web rs3gw-worker" in " ".join(said.split())
    checked = machine.run(
        "systemd-analyze", "verify", "--man=no", "/etc/systemd/system/rs3gw-web.service"
    )
    assert not checked

    etc = machine.folder / "etc" / "rs3gw"
    port = free_base_port(1)
    settings = etc / "rs3gw.env"
    settings.write_text(settings.read_text().replace("0.0.0.0:9000", f"127.0.0.1:{port}"))
    kept = {path.name: path.read_text() for path in etc.iterdir()}
    machine.rs3gw("systemd", "--install")
    assert {path.name: path.read_text() for path in etc.iterdir()} == kept

    running = [machine.start("rs3gw-web.service"), machine.start("rs3gw-worker.service")]
    try:
        log = machine.folder / "rs3gw-web.service"
        wait_until(
            lambda: running[0].poll() is not None or "serving on" in log.read_text(),
            seconds=START_SECONDS,
            what="the start of the node",
        )
        assert running[0].poll() is None, log.read_text()
        s3 = boto3.client(
            "s3",
            endpoint_url=f"http://127.0.0.1:{port}",
            region_name="us-east-1",
            aws_access_key_id=kept["access_key"],
            aws_secret_access_key=kept["access_secret"],
        )
        s3.create_bucket(Bucket="photos")
        s3.put_object(Bucket="photos", Key="a", Body=b"x" * 100_000)
        assert "photos" in machine.rs3gw("config", "export")
        of_others = ["-ignore_readdir_race", "!", "-user", "rs3gw"]
        assert not machine.run("find", "/var/lib/rs3gw", *of_others)
        assert all(image.stop(process) == 0 for process in running)
    finally:
        for process in running:
            process.kill()
            process.wait()


def test_setup_starts_the_service_with_its_disk_and_does_not_restart_it_needlessly(tmp_path):
    machine = Machine(tmp_path / "machine")
    var = machine.folder / "var"
    (var / "systemctl").write_text(SYSTEMCTL)
    (var / "systemctl").chmod(0o755)
    setup = f"rs3gw setup --region home --address 127.0.0.1:{free_base_port(1)} --disks /var/disk"
    script = f"""
        mkdir -p /run/systemd/system; PATH=/var:{image.IMAGE}/venv/bin:$PATH
        {setup} --systemd; {setup}; rs3gw disks --json > /var/disks.json
    """

    said = machine.run("sh", "-ec", script)

    assert (machine.folder / "etc/rs3gw/access_secret").read_text() in said
    assert "is set up already" in said
    verbs = [line.split()[0] for line in (var / "systemctl.log").read_text().splitlines()]
    assert verbs == ["daemon-reload", "enable", "restart", "daemon-reload", "enable", "start"]
    assert '"/var/disk"' in (var / "disks.json").read_text()
    assert "-/var/disk" in (machine.folder / "etc/systemd/system/rs3gw-web.service").read_text()
    assert not machine.run("find", "/var/lib/rs3gw", "/var/disk", "!", "-user", "rs3gw")
    assert not machine.run("find", "/etc/rs3gw", "-perm", "/007")
