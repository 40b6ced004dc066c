"""Throw-away servers for the tests: started on free ports, stopped with the run."""

import functools
import os
import shutil
import signal
import socket
import subprocess
import sys
import tempfile
import time
from pathlib import Path

import requests

from tests.helpers.programs import INSTALLED, program

START_SECONDS = 30
SCRATCH = "TESTS_SCRATCH_DIR"
# What waits for the processor waits for the disk and for other processes too.
PATIENCE = 2
# A run that is killed takes its servers with it.
ENDS_WITH_US = ("setpriv", "--pdeathsig", "TERM")


def python_path():
    """Return the PYTHONPATH of a process that imports the project, with what the run has on it."""
    places = [str(Path(__file__).resolve().parents[2]), os.environ.get("PYTHONPATH", "")]
    return os.pathsep.join(filter(None, places))


@functools.cache
def _migrated_sqlite():
    with tempfile.TemporaryDirectory() as directory:
        env = {name: text for name, text in os.environ.items() if not name.startswith("RS3GW_")}
        subprocess.run(
            [sys.executable, "-m", "rs3gw", "migrate", "-v0"],
            env=env | {"RS3GW_DATA_DIR": directory, "PYTHONPATH": python_path()},
            check=True,
        )
        return Path(directory, "rs3gw.sqlite3").read_bytes()


def write_empty_database(path):
    """Write a SQLite file with all tables. The migrations take seconds, so a run does them once."""
    path.parent.mkdir(parents=True, exist_ok=True)
    path.touch(mode=0o600, exist_ok=False)
    path.write_bytes(_migrated_sqlite())


def scratch_directory(prefix):
    """Make a directory for a node's data: in memory under pytest, on disk for benchmarks."""
    return Path(tempfile.mkdtemp(prefix=prefix, dir=os.environ.get(SCRATCH)))


def free_port():
    """Return a TCP port that nothing listens on."""
    with socket.socket() as probe:
        probe.bind(("127.0.0.1", 0))
        return probe.getsockname()[1]


def patience():
    """Return how many times longer than on a quiet machine things may take now; at least 1."""
    return max(1.0, PATIENCE * os.getloadavg()[0] / os.cpu_count())


def wait_until(condition, *, seconds, what):
    """Wait until `condition()` holds; fail after `seconds`, saying `what` did not happen.

    The seconds are those of a quiet machine: a busy one has more.
    """
    started = time.monotonic()
    while not condition():
        waited_seconds = time.monotonic() - started
        if waited_seconds > seconds * patience():
            raise AssertionError(f"{what}: not within {waited_seconds:.0f} s")
        time.sleep(0.05)


def _listens(port):
    with socket.socket() as probe:
        probe.settimeout(0.5)
        return probe.connect_ex(("127.0.0.1", port)) == 0


class _Server:
    """A process with a directory and a port of its own."""

    def __init__(self):
        self.port = free_port()
        self.directory = scratch_directory("rs3gw-server-")
        self._process = None

    def _launch(self, command):
        log = (self.directory / "log").open("wb")
        self._process = subprocess.Popen(command, stdout=log, stderr=subprocess.STDOUT)
        log.close()
        try:
            wait_until(lambda: _listens(self.port), seconds=START_SECONDS, what=command[0])
        except AssertionError as error:
            text = (self.directory / "log").read_text(errors="replace")
            self.stop()
            raise AssertionError(f"{error}\n{text}") from None

    def stop(self):
        """Stop the server and remove its directory."""
        if self._process is not None and self._process.poll() is None:
            self._process.send_signal(signal.SIGINT)
            try:
                self._process.wait(timeout=10)
            except subprocess.TimeoutExpired:
                self._process.kill()
                self._process.wait()
        shutil.rmtree(self.directory, ignore_errors=True)


def postgres_program(name):
    return program(name, *sorted(Path("/usr/lib/postgresql").glob("*/bin"), reverse=True))


def _as_postgres():
    """Return the words that run a command as an ordinary user: PostgreSQL refuses root."""
    if os.geteuid() != 0:
        return list(ENDS_WITH_US)
    return [*ENDS_WITH_US, "--reuid=postgres", "--regid=postgres", "--clear-groups"]


class PostgresServer(_Server):
    """A PostgreSQL server that trades durability for speed; never for real data."""

    def start(self):
        """Make a database directory and start a server on it."""
        if os.geteuid() == 0:
            shutil.chown(self.directory, "postgres", "postgres")
        data = self.directory / "data"
        initdb = [postgres_program("initdb"), "-D", str(data), "-U", "rs3gw", "-A", "trust"]
        subprocess.run(
            [*_as_postgres(), *initdb, "--no-sync", "-E", "UTF8", "--locale=C.UTF-8"],
            check=True,
            capture_output=True,
            cwd="/",
        )
        options = {
            "port": self.port,
            "listen_addresses": "127.0.0.1",
            "unix_socket_directories": "",
            "fsync": "off",
            "synchronous_commit": "off",
            "full_page_writes": "off",
            "max_connections": 60,
        }
        words = [word for name, value in options.items() for word in ("-c", f"{name}={value}")]
        self._launch([*_as_postgres(), postgres_program("postgres"), "-D", str(data), *words])
        # It listens before it takes connections.
        ask = [postgres_program("pg_isready"), "-q", "-h", "127.0.0.1", "-p", str(self.port)]
        wait_until(lambda: not subprocess.call(ask), seconds=START_SECONDS, what="PostgreSQL")

    @property
    def url(self):
        """Address for RS3GW_DATABASE_URL."""
        return f"postgres://rs3gw@127.0.0.1:{self.port}/postgres"


class RedisServer(_Server):
    """A Redis server without persistence."""

    def start(self, *options):
        """Start the server."""
        words = ["--port", str(self.port), "--bind", "127.0.0.1", "--save", "", *options]
        self._launch([*ENDS_WITH_US, program("redis-server"), *words, "--dir", str(self.directory)])

    @property
    def url(self):
        """Address for RS3GW_BROKER_URL."""
        return f"redis://127.0.0.1:{self.port}/0"


class NatsServer(_Server):
    """A NATS server with JetStream."""

    def start(self, *options):
        words = ["-a", "127.0.0.1", "-p", str(self.port), "-js", "-sd", self.directory, *options]
        self._launch([*ENDS_WITH_US, program("nats-server"), *words])


class RabbitServer(_Server):
    """RabbitMQ with the user `guest`, also with TLS on `tls_port`."""

    def start(self, certificate):
        root, self.tls_port, self._names = INSTALLED.parent / "rabbitmq", free_port(), _Server()
        assert root.is_dir(), "RabbitMQ is missing here: run `make test-tools`"
        # Otherwise Erlang starts a name server that outlives the run.
        epmd = [next(root.glob("erlang/erts-*/bin/epmd")), "-address", "127.0.0.1"]
        self._names._launch([*ENDS_WITH_US, *epmd, "-port", str(self._names.port)])
        (self.directory / "rabbitmq.conf").write_text(
            f"listeners.tcp.1 = 127.0.0.1:{self.port}\n"
            f"listeners.ssl.1 = 127.0.0.1:{self.tls_port}\n"
            f"ssl_options.certfile = {certificate.cert}\nssl_options.keyfile = {certificate.key}\n"
        )
        env = {
            "HOME": self.directory,
            "ERL_ROOTDIR": root / "erlang",
            "ERL_LIBS": next(root.glob("rabbitmq/lib/*/plugins")),
            "ERL_EPMD_PORT": self._names.port,
            "ERL_FLAGS": "+S 1 +sbwt none +sbwtdcpu none +sbwtdio none -start_epmd false "
            "-kernel inet_dist_use_interface {127,0,0,1}",
            "RABBITMQ_NODENAME": "rabbit@localhost",
            "RABBITMQ_DIST_PORT": free_port(),
            "RABBITMQ_CONFIG_FILE": self.directory / "rabbitmq.conf",
            "RABBITMQ_ENABLED_PLUGINS_FILE": self.directory / "plugins",
            "RABBITMQ_MNESIA_BASE": self.directory,
            "RABBITMQ_LOG_BASE": self.directory,
        }
        erl = [root / "erlang/bin/erl", "+Bd", "-noinput", "-boot", "start_sasl", "-s", "rabbit"]
        self._launch([*ENDS_WITH_US, "env", *(f"{k}={v}" for k, v in env.items()), *erl, "boot"])
        wait_until(lambda: _listens(self.tls_port), seconds=START_SECONDS, what="RabbitMQ's TLS")

    def stop(self):
        super().stop()
        self._names.stop()


class SignOnServer(_Server):
    """An OpenID Connect provider that believes everybody; people are JSON texts of their claims."""

    def start(self, *people):
        """Start the provider."""
        words = [part for claims in people for part in ("--user-claims", claims)]
        program = [sys.executable, "-m", "oidc_provider_mock", "--port", str(self.port)]
        self._launch([*ENDS_WITH_US, *program, *words])

    def tokens(self, subject, client_id="rs3gw", **claims):
        """Log a person in, and return the answer with `id_token` and `access_token`."""
        requests.put(f"{self.url}/users/{subject}", json=claims, timeout=30).raise_for_status()
        client = {"client_id": client_id, "redirect_uri": "http://127.0.0.1:9/"}
        back = requests.post(
            f"{self.url}/oauth2/authorize",
            params={**client, "response_type": "code", "scope": "openid profile email"},
            data={"sub": subject},
            allow_redirects=False,
            timeout=30,
        )
        code = back.headers["Location"].partition("code=")[2]
        grant = {**client, "client_secret": "any", "grant_type": "authorization_code", "code": code}
        return requests.post(f"{self.url}/oauth2/token", data=grant, timeout=30).json()

    @property
    def url(self):
        """Address for RS3GW_OIDC_ISSUER."""
        return f"http://127.0.0.1:{self.port}"
