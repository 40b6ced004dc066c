"""Which tests each target runs. A lane is one process; lanes run side by side, in their order.

A test in a new folder needs no line here: it belongs to the lane that names `tests`.
"""

from dataclasses import dataclass, field, replace
from pathlib import Path

from tests.programs import FORBIDDEN

ROOT = Path(__file__).resolve().parents[2]
PYTHON = ".venv/bin/python"
NEWEST_PYTHON = ".venv-3.14/bin/python"
LOWEST_PACKAGES = ".venv-lowest/bin/python"
PYTEST = ("-m", "pytest", "-q", "--durations", "25", "--continue-on-collection-errors")

QUICK = "not (needs or long or repeats)"
LEFT = "(needs or long) and not repeats"
ALL = "not repeats"
REPEATS = "repeats"


@dataclass(frozen=True)
class Lane:
    """`node_cores` is how many cores its real nodes keep busy."""

    name: str
    command: tuple[str, ...]
    node_cores: int = 0
    env: dict[str, str] = field(default_factory=dict)


def probes(*names):
    return tuple(f"tests/probe/test_{name}.py" for name in names)


def integration(*names):
    return tuple(f"tests/integration/{name}" for name in names)


README = ("tests/probe/test_readme.py",)
CLIENTS = ("tests/clients",)
PROPERTIES = ("tests/property",)
ADMIN = integration(
    *("alerts", "api", "audit", "common", "config", "console", "monitoring", "people"),
    *("remote", "usage", "s3/accounts", "s3/admin", "s3/sts"),
    *("replication/log/admin", "replication/regions/admin"),
)
S3 = integration("s3", "storage")
REPLICATION = integration("replication")
NODE = ("tests/integration", "tests/fuzz")
S3_UNIT = ("tests/unit/s3", "tests/unit/server", "tests/unit/common")
UNIT = ("tests",)
# `make test` runs none of these.
PROBES = ("tests/probe",)
LOST_SITES = probes("rebuilt_sites", "two_sites", "failover")
LOST_NODES = probes("node_lifecycle", "crash", "disks", "region_restore")
UPGRADES = probes("releases")
TLS_AND_PROXIES = probes("auto_tls_life", "auto_tls_rollout", "proxies", "site_recipes", "memory")
INSTALLATIONS = probes("installed", "setup")
MACHINES = ("tests/machines",)
COPIES = probes("minio", "region_behind_a_balancer", "round_trips", "storage_classes")
TERRAFORM = ("tests/clients/test_terraform.py",)
BROWSER = ("tests/browser",)
SIMULATIONS = ("tests/simulation",)
PROTOCOL_PROPERTIES = ("tests/property/cluster", "tests/property/replication")
MIRRORS = integration("replication/regions/mirrors")
OTHER_STORES = integration(
    "minio",
    "replication/regions/importing",
    "replication/regions/s3_endpoints",
    "storage/s3_bodies",
)
# CI does not run these.
CHAOS = ("tests/chaos",)

_WITHOUT_CLUSTER = UNIT + S3_UNIT + PROPERTIES + ADMIN + S3 + REPLICATION + NODE
_STORIES = LOST_SITES + LOST_NODES + UPGRADES + TLS_AND_PROXIES + INSTALLATIONS + COPIES
_NAMED = (*_WITHOUT_CLUSTER, *README, *CLIENTS, *PROBES, *MACHINES, *BROWSER, *SIMULATIONS)
_NAMED += (*PROTOCOL_PROPERTIES, *MIRRORS, *OTHER_STORES, *_STORIES, *TERRAFORM, *CHAOS)


def pytest_lane(name, paths, markers, *options, python=None, node_cores=0):
    """Return a lane for these paths, without what another group names below them."""
    below = tuple(f"{path}/" for path in paths)
    ignored = [path for path in _NAMED if path.startswith(below) and path not in paths]
    words = [path for path in paths if not path.startswith(below)]
    words += [*(f"--ignore={path}" for path in ignored), "-m", markers, *options]
    env = {FORBIDDEN: "1"} if markers == QUICK else {}
    python = python or (PYTHON if markers == QUICK else NEWEST_PYTHON)
    return Lane(name, (python, *PYTEST, *words), node_cores, env)


def _make_lane(name, *targets):
    return Lane(name, ("make", "--no-print-directory", *targets))


def _after_make(target, lane):
    """Let a lane install what only it needs, while the others already run."""
    script = f'make --no-print-directory {target} && exec "$@"'
    return replace(lane, command=("sh", "-c", script, "sh", *lane.command))


def _node_lane(name, paths, markers=ALL, cores=1):
    # -v undoes -q: there are few tests, so show a percentage for each file.
    return pytest_lane(name, paths, markers, "-v", node_cores=cores)


def packages():
    """Return the names that `make test-fast PACKAGE=...` takes."""
    top = ROOT / "tests/integration"
    return sorted(
        {str(path.parent.relative_to(top)) for path in top.rglob("test_*.py")} - {"minio"}
    )


def _package_lane(name):
    """Return a lane for a package's integration tests, with those that `ADMIN` names below it."""
    (folder,) = integration(name)
    below = [path for path in ADMIN if path.startswith(f"{folder}/")]
    return pytest_lane(f"Integration: {name}", (folder, *below), QUICK)


def fast(package_names=()):
    """Return the lanes of `make test-fast`, with the integration tests of these packages."""
    return [
        *(_package_lane(name) for name in package_names),
        pytest_lane("Unit tests of S3 and the server", S3_UNIT, QUICK),
        pytest_lane("Other unit tests", UNIT, QUICK),
        _make_lane("Style", "style"),
    ]


# The longest starts early and the shortest last, so that no core is idle at the end.
TEST = [
    _node_lane("README on real nodes", README, QUICK),
    _after_make(".venv-clients/.installed", _node_lane("Clients from PyPI", CLIENTS, QUICK)),
    pytest_lane("Replication", REPLICATION, QUICK),
    _make_lane("Static checks", "lint"),
    pytest_lane("Unit tests", UNIT + S3_UNIT, QUICK),
    pytest_lane("Cluster and server", NODE, QUICK),
    pytest_lane("Admin and REST", ADMIN, QUICK),
    pytest_lane("S3 and storage", S3, QUICK),
    pytest_lane("Properties", PROPERTIES, QUICK),
]

# Code with SQL of its own. `make integration-postgres` runs all integration tests on PostgreSQL.
_WITH_OWN_SQL = integration(
    "backup",
    "replication/clocks",
    "replication/jobs",
    "replication/log",
    "replication/regions/copying",
    "replication/regions/delete_guard",
    "replication/regions/gate/test_gate_locks.py",
    "replication/regions/test_concurrent_definitions.py",
    "replication/regions/test_replication_status.py",
    "replication/repair",
    "storage",
    "console/test_admin_pages.py",
    "console/test_bucket_copies.py",
    "monitoring/test_metrics.py",
    "console/test_overview.py",
    "s3/lifecycle/test_lifecycle_walk.py",
    "s3/test_aws_model_coverage.py",
    "s3/test_multipart.py",
    "s3/test_ranges_and_conditional_reads.py",
    "s3/test_versions.py",
)
_ON_POSTGRESQL = ("--database", "postgres", "--ignore=tests/integration/storage/disks")
# Code that depends most on other packages.
_BUILT_ON_PACKAGES = (
    *integration(
        "people/test_people.py",
        "people/test_single_sign_on.py",
        "api/test_api.py",
        "console/test_admin_pages.py",
        "api/test_released_api.py",
        "s3/test_objects_api.py",
        "s3/test_versions.py",
        "replication/regions/s3_endpoints/test_failures.py",
        "replication/regions/s3_endpoints/test_sending.py",
    ),
    "tests/probe/test_celery.py",
)

# Of each kind, the longest come first. The shared cluster and the demo must not meet.
TEST_ALL = [
    _node_lane("Upgrades", UPGRADES, cores=2),
    _node_lane("Lost sites", LOST_SITES, cores=2),
    _after_make("debian", _node_lane("Machines", MACHINES)),
    _node_lane("Browser", BROWSER),
    _node_lane("Other real nodes", PROBES, f"{ALL} and not shared_cluster"),
    _node_lane("TLS and proxies", TLS_AND_PROXIES),
    _node_lane("Installations", INSTALLATIONS),
    _node_lane("Shared cluster", PROBES, f"{ALL} and shared_cluster"),
    _node_lane("Lost nodes", LOST_NODES),
    _node_lane("Other clients, TLS, three nodes", CLIENTS, LEFT),
    _node_lane("Copies", COPIES),
    _node_lane("Restart of the demo", README, LEFT),
    # Its nodes are idle: most of the time the provider waits, as it must at Amazon.
    pytest_lane("Terraform", TERRAFORM, ALL),
    pytest_lane("Long tests, and brokers", _WITHOUT_CLUSTER, LEFT),
    pytest_lane("PostgreSQL", _WITH_OWN_SQL, "not long", *_ON_POSTGRESQL),
    pytest_lane("Mirrors", MIRRORS, ALL),
    pytest_lane("Other S3 servers", OTHER_STORES, ALL),
    pytest_lane("Lowest versions", _BUILT_ON_PACKAGES, ALL, python=LOWEST_PACKAGES),
    pytest_lane("Simulations", SIMULATIONS, ALL),
    pytest_lane("Properties of the protocols", PROTOCOL_PROPERTIES, ALL),
    # Status 77: the advisories cannot be fetched, which breaks no build.
    Lane("Vulnerabilities", ("bash", "-c", f"{PYTHON} -m tests.audit --offline || test $? -eq 77")),
]

# With these, CI would need more than its 90 minutes on two slow cores.
NOT_IN_CI = (
    "Terraform",
    "Copies",
    "Restart of the demo",
    "Other S3 servers",
    "Lowest versions",
    "Simulations",
    "Properties of the protocols",
    "Other clients, TLS, three nodes",
)
TEST_CI = [lane for lane in TEST_ALL if lane.name not in NOT_IN_CI]

TEST_REPEATS = [
    _node_lane("Repeats on real nodes", PROBES, REPEATS, cores=2),
    _node_lane("Other repeats", BROWSER + CLIENTS + README + _STORIES, REPEATS),
    _after_make("debian", _node_lane("Repeats on machines", MACHINES, REPEATS)),
]
