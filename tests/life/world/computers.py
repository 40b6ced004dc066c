"""A machine with its drives, on which an operator types the commands of the guide."""

import os
import re
import signal
import subprocess
import time
from contextlib import contextmanager, nullcontext, suppress
from functools import partial

from tests.life.world import http_calls, last_release
from tests.life.world.drive_bays import Bay, Drive
from tests.life.world.hardware import HOST_VARIABLE, Hardware
from tests.life.world.namespaces import HOME
from tests.life.world.own_postgresql import Postgresql

COMMAND_SECONDS, START_SECONDS, SYSTEM_MIB = 180, 180, 160
# `check --upgrade` asks for so much free space.
UPGRADE_MIB = 256
SERVICE = ("serve", "--init", "--worker")


class Computer:
    """A machine for one node.

    Attributes:
        serves: Whether a balancer sends clients to it.
        variables: The settings of a node that `setup` has not made. All its commands get them.
        service: The command that runs the node.
    """

    def __init__(self, life, site, number, disk_sizes):
        self._life, self.site, self.number = life, site, number
        self.name, self.host = f"{site.name}-{number}", f"{site.subnet}.{number}"
        self.node_id, self.home = self.name, HOME / self.name
        self.hardware, self.log = Hardware.of(self.host), life.folder / f"{self.name}.log"
        self.has_last_release = life.installation.release == "last" and not life.step_count
        system_mib = SYSTEM_MIB + UPGRADE_MIB * self.has_last_release
        # The settings and the data directory.
        self.system = self.database = Bay(self.home / "system", Drive(system_mib))
        if life.installation.database != "inside":
            self.database = Bay(self.home / "database", Drive(system_mib))
        self._postgresql = life.installation.database == "postgresql" and Postgresql(self)
        self.disks, self._disk_count = [], 0
        for size_mib in disk_sizes:
            self.add_bay(Drive(size_mib))
        self.process, self.serves, self.is_frozen = None, False, False
        self.variables, self.service = {}, SERVICE

    def __repr__(self):
        return self.name

    def add_bay(self, drive):
        self._disk_count += 1
        self.disks.append(Bay(self.home / f"disk-{self._disk_count}", drive))
        return self.disks[-1]

    def lose_system(self):
        self.power_off()
        for bay in dict.fromkeys([self.system, self.database]):
            bay.replace_drive()
        self.variables, self.service = {}, SERVICE

    @property
    def index_drive(self):
        """The disk that has the data directory, if `server` was given several; otherwise None."""
        if "..." not in self.variables.get("RS3GW_DATA_DIR", ""):
            return None
        # A recovery that has yet to take place leaves a node without any.
        with_index = (bay for bay in self.disks if (bay.drive.root / "identity.json").exists())
        return next(with_index, self.disks[0])

    @property
    def has_settings(self):
        return bool(self.variables) or (self.system.path / "rs3gw.env").exists()

    # Commands

    def launch(self, words, variables, typed=""):
        """Begin a command with further variables, and return its process."""
        if self._postgresql:
            self._postgresql.start()
        environment = {n: v for n, v in os.environ.items() if not n.startswith("RS3GW_")}
        if self.has_last_release:
            environment[last_release.VARIABLE] = str(last_release.FOLDER)
        else:
            environment["RS3GW_SMARTCTL"] = "off"
        (keyboard := self.home / "typed").write_text(typed)
        with self.log.open("a") as log, keyboard.open() as stdin:
            print(f"$ rs3gw {' '.join(words)}", file=log, flush=True)
            self._output_start = log.tell()
            return subprocess.Popen(
                [*self._life.world.program, *words],
                env=environment | self.variables | variables | {HOST_VARIABLE: self.host},
                cwd=self.system.path,
                stdin=stdin,
                stdout=log,
                stderr=log,
                start_new_session=True,
            )

    @property
    def output(self):
        """What was printed since the last command began."""
        return self.log.read_bytes()[self._output_start :].decode(errors="replace")

    def command(self, *words, typed="", **variables):
        """Return whether it has succeeded in time."""
        process = self.launch(list(map(str, words)), variables, typed)
        try:
            process.wait(COMMAND_SECONDS)
        except subprocess.TimeoutExpired:
            os.killpg(process.pid, signal.SIGKILL)
        self._life.note(f"{self} $ rs3gw {words[0]}: status {process.wait()}")
        return process.returncode == 0

    @property
    def common_settings(self):
        """The settings that the node gets in each way of making it."""
        settings = self._life.world.settings | self._life.settings
        if self._postgresql:
            settings["RS3GW_DATABASE_URL"] = self._postgresql.url
        elif self.database is not self.system:
            settings["RS3GW_DATABASE_URL"] = f"sqlite://{self.database.path}/index.sqlite3"
        return settings

    def set_up(self, *words):
        flags = [f"--set={name}={value}" for name, value in self.common_settings.items()]
        flags += [f"--disks={bay.path}" for bay in self.disks]
        return self.command("setup", *words, f"--address={self.host}", *flags)

    # Power

    @property
    def is_running(self):
        return self.process is not None and self.process.poll() is None

    def start(self, **variables):
        """Start the node with further variables, and return whether it runs. It may refuse to."""
        if self.is_running:
            return True
        self.power_off()
        # Without its settings, a service fails. A plain `serve` would make a new node.
        if not self.has_settings:
            return False
        self.hardware.boots += 1
        if self._run_service(variables):
            return True
        # A service without `--init` leaves the tables to this command, also after an upgrade.
        is_told = "--init" not in self.service and "rs3gw init-node" in self.output
        return is_told and self.command("init-node") and self._run_service(variables)

    def _run_service(self, variables):
        self.process = self.launch(self.service, variables)
        deadline = time.monotonic() + START_SECONDS
        while self.is_running and not self.health("live"):
            assert time.monotonic() < deadline, f"start: {self} neither serves nor gives up"
            time.sleep(0.2)
        return self.is_running

    def signal(self, number):
        self.is_frozen = number == signal.SIGSTOP
        if self.process:
            with suppress(ProcessLookupError):
                os.killpg(self.process.pid, number)

    def stop(self):
        if self.is_running and not self.is_frozen:
            self.process.terminate()
            self.process.wait(COMMAND_SECONDS)
        self.power_off()

    def power_off(self):
        self.signal(signal.SIGKILL)
        if self.process:
            self.process.wait(COMMAND_SECONDS)
        if self._postgresql:
            self._postgresql.kill()

    @contextmanager
    def held_still(self):
        """Nothing is written meanwhile, as during the snapshot of a volume."""
        was_frozen = self.is_frozen
        self.signal(signal.SIGSTOP)
        with self._postgresql.held_still() if self._postgresql else nullcontext():
            time.sleep(0.05)
            yield
        if not was_frozen:
            self.signal(signal.SIGCONT)

    # Requests

    @property
    def answers(self):
        return self.is_running and not self.is_frozen

    def health(self, check):
        return http_calls.send(self.host, "GET", f"/healthz/{check}")

    def s3(self, key, method, path, query=(), body=b"", headers=()):
        reply = http_calls.send_s3(self, key, method, path, dict(query), body, dict(headers))
        self._life.note(f"{self} {method} {path} {dict(query) or ''}: {reply}")
        return reply

    def rest(self, method, path, value=None, /, *, login="", **fields):
        send = partial(http_calls.send_rest, self, method=method, path=path, value=value or fields)
        reply = send(login or f"admin:{self.site.password}")
        if not login and reply.status == 403 and b"login is shared" in reply.body:
            reply = send(self._new_own_login())
        if method != "GET" or not reply:
            self._life.note(f"{self} {method} /api/{path} {fields or ''}: {reply}")
        if method != "GET" and reply:
            self._life.reached.add(f"{method} /api/{path.partition('?')[0]}")
        return reply

    def _new_own_login(self):
        """A standby refuses much to the logins of its origin, but not to one that is made here."""
        name = f"own-{self._life.step_count}"
        self.command("createsuperuser", "--noinput", f"--username={name}", "--email=")
        self.command("reset-login", name)
        password = re.search(r"with the password\s+(\S+)", self.output)
        return f"{name}:{password and password[1]}"

    def get(self, path):
        return self.rest("GET", path)

    def post(self, path, /, **fields):
        return self.rest("POST", path, **fields)

    def rows(self, path):
        return self.get(path).get("results")
