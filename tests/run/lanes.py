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
PYTEST = ("-m", "pytest", "-q", "--durations", "5", "--continue-on-collection-errors")
# Real nodes often wait for each other, so they get the processor first. The others fill the gaps.
FIRST, NORMAL, LAST = 0, 2, 5

QUICK = "not (needs or long or slow)"
LEFT = "(needs or long) and not slow"
ALL = "not slow"


@dataclass(frozen=True)
class Lane:
    name: str
    command: tuple[str, ...]
    niceness: int = NORMAL
    env: dict[str, str] = field(default_factory=dict)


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
BROWSER = ("tests/browser",)
SIMULATIONS = ("tests/simulation",)
PROTOCOL_PROPERTIES = ("tests/property/cluster", "tests/property/replication")
OTHER_STORES = integration(
    "minio",
    "replication/regions/importing",
    "replication/regions/s3_endpoints",
    "storage/s3_bodies",
)
# CI does not run these.
CHAOS = ("tests/chaos",)

_WITHOUT_CLUSTER = UNIT + S3_UNIT + PROPERTIES + ADMIN + S3 + REPLICATION + NODE
_NAMED = (*_WITHOUT_CLUSTER, *README, *CLIENTS, *PROBES, *BROWSER, *SIMULATIONS)
_NAMED += (*PROTOCOL_PROPERTIES, *OTHER_STORES, *CHAOS)


def pytest_lane(name, paths, markers, *options, python=PYTHON, niceness=NORMAL):
    """Return a lane for these paths, without what another group names below them."""
    below = tuple(f"{path}/" for path in paths)
    ignored = [path for path in _NAMED if path.startswith(below) and path not in paths]
    words = [path for path in paths if not path.startswith(below)]
    words += [*(f"--ignore={path}" for path in ignored), "-m", markers, *options]
    env = {FORBIDDEN: "1"} if markers == QUICK else {}
    return Lane(name, (python, *PYTEST, *words), niceness, env)


def _make_lane(name, *targets):
    return Lane(name, ("make", "--no-print-directory", *targets))


def _after_make(target, lane):
    """Let a lane install what only it needs, while the others already run."""
    script = f'make --no-print-directory {target} && exec "$@"'
    return replace(lane, command=("sh", "-c", script, "sh", *lane.command))


def _probe_lane(name, markers):
    # -v undoes -q: there are few tests, so show a percentage for each file.
    return pytest_lane(name, PROBES, f"{markers} and not slow", "-v", niceness=FIRST)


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


# The last two take equally long, so that no core is idle at the end.
TEST = [
    pytest_lane("README on real nodes", README, QUICK, "-v", niceness=FIRST),
    _after_make(".venv-clients/.installed", pytest_lane("Clients from PyPI", CLIENTS, QUICK)),
    _make_lane("Static checks", "lint"),
    pytest_lane("Unit tests", UNIT + S3_UNIT, QUICK),
    pytest_lane("Cluster and server", NODE, QUICK),
    pytest_lane("Replication", REPLICATION, QUICK),
    pytest_lane("Properties", PROPERTIES, QUICK),
    pytest_lane("Admin and REST", ADMIN, QUICK),
    pytest_lane("S3 and storage", S3, QUICK),
]

# Code with SQL of its own. `make integration-postgres` runs all integration tests on PostgreSQL.
_WITH_OWN_SQL = integration(
    "backup",
    "replication",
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
    "tests/probe/test_without_redis.py",
    "tests/probe/test_celery.py",
)

TEST_ALL = [
    _probe_lane("Shared cluster", "shared_cluster"),
    _probe_lane("Other clusters", "own_cluster"),
    _probe_lane("Single nodes", "not (shared_cluster or own_cluster)"),
    pytest_lane("Browser", BROWSER, ALL, "-v", niceness=FIRST),
    pytest_lane("PostgreSQL", _WITH_OWN_SQL, ALL, "--database", "postgres", python=NEWEST_PYTHON),
    pytest_lane("Other clients, TLS, three nodes", CLIENTS, LEFT),
    pytest_lane("Other S3 servers", OTHER_STORES, ALL),
    pytest_lane("Long tests, and brokers", _WITHOUT_CLUSTER, LEFT),
    pytest_lane("Simulations", SIMULATIONS, ALL, python=NEWEST_PYTHON, niceness=LAST),
    pytest_lane("Properties of the protocols", PROTOCOL_PROPERTIES, ALL, niceness=LAST),
    pytest_lane("Lowest versions", _BUILT_ON_PACKAGES, ALL, python=LOWEST_PACKAGES),
    pytest_lane("Restart of the demo", README, LEFT, "-v", niceness=FIRST),
    # Status 77: the advisories cannot be fetched, which breaks no build.
    Lane("Vulnerabilities", ("bash", "-c", f"{PYTHON} -m tests.audit --offline || test $? -eq 77")),
]
