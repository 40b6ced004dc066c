"""Early pytest plugin: the environment that the settings are read from.

Django's settings are read before any conftest is, so this module is loaded with `-p`. It gives
the run a data directory and secrets of its own and, with `--database postgres`, a PostgreSQL
server of its own; nothing of the caller's configuration is used, for rs3gw, AWS or proxies.
"""

import atexit
import os
import secrets
import shutil
import signal
import sys
import tempfile
from pathlib import Path

import pytest

from tests.helpers.programs import FORBIDDEN
from tests.helpers.servers import SCRATCH, PostgresServer, scratch_directory
from tests.parts import QUICK

MEMORY, MEMORY_BYTES_MIN = "/dev/shm", 6 * 2**30
WORKERS_MAX = 8
TESTS = Path(__file__).resolve().parents[1]
WITH_REAL_NODES = [TESTS / name for name in ("browser", "clients", "faults", "life", "real_nodes")]


def _can_use_memory():
    """Return whether there is a large tmpfs with extended attributes (Linux 6.6 or newer)."""
    try:
        with tempfile.TemporaryFile(dir=MEMORY) as file:
            os.setxattr(file.fileno(), "user.test", b"1")
    except OSError:
        return False
    return shutil.disk_usage(MEMORY).free > MEMORY_BYTES_MIN


# Syncs cost nothing in memory. Tests of crashes and failing disks stay on the disk.
if _can_use_memory():
    os.environ.setdefault(SCRATCH, MEMORY)
DATA_DIR = scratch_directory("rs3gw-tests-")
# How many schedules and hostile inputs are tried: of this run, not of the product.
KEPT = {"RS3GW_SIM_SCHEDULES", "RS3GW_FUZZ_RUNS"}
# AWS clients without keys would ask the machine's cloud for some.
AWS = {
    "AWS_EC2_METADATA_DISABLED": "true",
    "AWS_CONFIG_FILE": os.devnull,
    "AWS_SHARED_CREDENTIALS_FILE": os.devnull,
}
_servers: list[PostgresServer] = []


def prepare():
    """Set the environment of this run."""
    for name in list(os.environ):
        is_foreign = name.startswith("AWS_") or name.lower().endswith("_proxy")
        if is_foreign or (name.startswith("RS3GW_") and name not in KEPT):
            del os.environ[name]
    os.environ |= AWS
    # Nodes would compile the project anew at each start.
    os.environ.pop("PYTHONDONTWRITEBYTECODE", None)
    sys.dont_write_bytecode = False
    os.environ["RS3GW_DATA_DIR"] = str(DATA_DIR)
    os.environ["RS3GW_SECRET_KEY"] = secrets.token_hex(32)
    os.environ["RS3GW_CLUSTER_SECRET"] = secrets.token_hex(32)
    os.environ["RS3GW_CLUSTER_NODE_ID"] = "node-1"
    os.environ["RS3GW_BROKER_URL"] = "memory://"
    os.environ["RS3GW_SMARTCTL"] = "off"


@pytest.hookimpl(tryfirst=True)
def pytest_load_initial_conftests(early_config):
    if early_config.known_args_namespace.database == "postgres":
        server = PostgresServer()
        server.start()
        _servers.append(server)
        os.environ["RS3GW_DATABASE_URL"] = server.url


def _interrupt(number, frame):
    raise KeyboardInterrupt(f"signal {number}")


def pytest_configure(config):
    # A run that is asked to end stops its servers and nodes, as with Ctrl-C.
    signal.signal(signal.SIGTERM, _interrupt)
    # A shell ignores SIGINT for its background jobs, and nodes would inherit that.
    signal.signal(signal.SIGINT, signal.default_int_handler)
    if config.args_source is pytest.Config.ArgsSource.TESTPATHS:
        # Plain `pytest` runs the quick part, which must pass without further programs.
        config.args = [str(found) for path in QUICK.paths for found in sorted(TESTS.glob(path))]
        os.environ[FORBIDDEN] = "1"


@pytest.hookimpl(tryfirst=True)
def pytest_xdist_auto_num_workers(config):
    """Use each core, but one process for a single file and for suites that share real nodes."""
    paths = [Path(word.partition("::")[0]).resolve() for word in config.args]
    is_one_file = len(set(paths)) == 1 and paths[0].is_file()
    has_nodes = any(path.is_relative_to(folder) for path in paths for folder in WITH_REAL_NODES)
    return 0 if is_one_file or has_nodes else min(len(os.sched_getaffinity(0)), WORKERS_MAX)


def pytest_addoption(parser):
    parser.addoption(
        "--database",
        choices=["sqlite", "postgres"],
        default="sqlite",
        help="where tests with a database run; postgres starts a server for the run",
    )


def pytest_report_header(config):
    return f"database: {config.getoption('--database')}"


@atexit.register
def clean_up():
    """Stop this run's servers and remove its data, however it ends."""
    for server in _servers:
        server.stop()
    shutil.rmtree(DATA_DIR, ignore_errors=True)


prepare()
