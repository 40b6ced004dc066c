"""The map of the tests: what each part proves, what the part needs, and when the part runs.

This table is the only list of its kind. `make test`, `.ci/run`, `make test-all`, `make test-part`
and `make bench` all read it, and `make docs` writes it into docs/internals/testing.md.
"""

from dataclasses import dataclass
from enum import Enum


class When(Enum):
    """When a part runs. Each of the first four includes those before it."""

    ALWAYS = "`make test`"
    IN_CI = "every CI run"
    IN_TURN = "CI, in turn"
    BEFORE_RELEASE = "`make test-all`"
    BY_HAND = "by hand"
    BENCHMARK = "`make bench`"


class Need(Enum):
    """What a part needs beyond `make setup`, and the command that installs or checks it."""

    TOOLS = "tools", "make test-tools"
    LAB = "lab", ".venv/bin/python -m tests.faults.chaos.lab.able"
    DEBIAN = "Debian machines", "make .machines/.installed"
    OTHER_SERVERS = "other S3 servers", "make .venv-foreign/.installed"
    LOWEST_VERSIONS = "lowest versions", "make .venv-lowest/.installed"
    SCHEMA_TOOLS = "schema tools", "make .venv-schema/.installed"
    RIVALS = (
        "MinIO and Garage",
        "PROGRAMS_DIR=.programs-bench bash .ci/conda.sh garage minio-server",
    )

    def __init__(self, label: str, command: str) -> None:
        self.label, self.command = label, command


class Lane(Enum):
    """The parts of a lane run one after the other, and the lanes run side by side.

    Real nodes wait much of the time, and the tests that only compute fill their pauses. With a
    third lane of nodes, two cores are so busy that heartbeats fail.
    """

    NODES = "nodes"
    FAULTS = "faults"
    COMPUTING = "computing"


@dataclass(frozen=True)
class Part:
    """Tests that run together, as one process with one log.

    Attributes:
        name: The word for `make test-part PART=...`.
        proves: What is known once the part has passed, for the table in the manual.
        paths: The folders and files that pytest collects, relative to `tests/`. A path may
            contain `*`.
        command: A line for Bash, in which `$PYTEST` stands for pytest with the `paths`.
        is_split: Whether `make test-all` runs each file by itself, so that a run which was
            stopped need not repeat an hour.
        guards: The code that a slow part tests most closely. Of the parts that run in turn, CI
            chooses the part whose code has changed most, and names the other changed parts.
    """

    name: str
    proves: str
    when: When
    paths: tuple[str, ...] = ()
    command: str = "$PYTEST"
    needs: tuple[Need, ...] = (Need.TOOLS,)
    lane: Lane = Lane.NODES
    is_split: bool = False
    guards: tuple[str, ...] = ()


def _in(folder: str, names: str) -> tuple[str, ...]:
    """Return the paths of the files and folders that `names` lists, separated by spaces."""
    return tuple(f"{folder}/{name}" for name in names.split())


def _benchmark(name: str, module: str, measures: str, *needs: Need) -> Part:
    command = f".venv/bin/python -m tests.tools.bench.{module}"
    return Part(f"bench-{name}", measures, When.BENCHMARK, command=command, needs=needs)


_SIMULATIONS = _in("simulation", "bodies cluster regions test_*.py")
_S3_ENDPOINTS = _in(
    "integration",
    "replication/regions/s3_endpoints importing/buckets storage/s3_bodies",
)
_CRASH = ".venv/bin/python -m tests.faults.crash"
_SEED = "${SEED:+--seed $SEED}"

QUICK = Part(
    "quick",
    "The main job works on real processes: three nodes, and a rule to a second region. Units, "
    "most properties, S3 on one node and a few seeds of each simulation hold.",
    When.ALWAYS,
    paths=(
        "real_nodes/main_job",
        *_SIMULATIONS,
        "integration/s3/test_*.py",
        *_in("property", "alerts common config s3"),
        "unit",
    ),
    command="make test",
    needs=(),
    lane=Lane.COMPUTING,
)

PARTS = (
    QUICK,
    # Every CI run.
    Part(
        "lint",
        "Format, style, types, layers and migrations are in order.",
        When.IN_CI,
        command="make lint",
        needs=(),
        lane=Lane.COMPUTING,
    ),
    Part(
        "site",
        "The manual builds as a site, and each of its links and anchors exists.",
        When.IN_CI,
        command="make site",
        needs=(),
        lane=Lane.COMPUTING,
    ),
    Part(
        "project",
        "The source, the manual and the deployment files keep the project's rules.",
        When.IN_CI,
        paths=("project",),
        lane=Lane.COMPUTING,
    ),
    Part(
        "integration",
        "Each package works with its database, its pages and its REST routes, in one process.",
        When.IN_CI,
        paths=("integration",),
        # The parts `quick` and `minio-drives` run the tests that are left out here.
        command='$PYTEST --ignore-glob="tests/integration/s3/test_*.py" '
        "--ignore=tests/integration/importing/minio",
        lane=Lane.COMPUTING,
    ),
    Part(
        "properties",
        "The laws of membership and replication hold for generated input, and parsers survive "
        "damaged input.",
        When.IN_CI,
        paths=_in("property", "cluster importing replication fuzz"),
        needs=(),
        lane=Lane.COMPUTING,
    ),
    Part(
        "simulations",
        "With all seeds, nodes converge in a simulated network with losses, crashes and lost "
        "disks. The simulations find each mutant, which is a rule that was broken on purpose.",
        When.IN_CI,
        paths=(*_SIMULATIONS, "simulation/mutants"),
        command="ALL_SEEDS=1 $PYTEST",
        needs=(),
        lane=Lane.COMPUTING,
    ),
    Part(
        "main-stories",
        "Scripted regions in one process keep their costs, survive power cuts, and give one "
        "answer on every node.",
        When.IN_CI,
        paths=_in(
            "simulation/stories",
            """test_day_costs_its_changes.py test_many_buckets.py test_power_lost_in_coding.py
            test_trickle.py test_team_life.py test_bytes_written_once.py
            test_bodies_without_a_client.py test_stored_copies_are_coded_once.py
            test_wrong_parity.py test_one_answer.py test_pages_of_the_region.py""",
        ),
        lane=Lane.COMPUTING,
    ),
    Part(
        "rule-model",
        "Through edits, expiries, outages and dead nodes, regions and a real MinIO get what a "
        "model of the manual says, and no status is better. The model finds each mutant.",
        When.IN_CI,
        paths=("simulation/rules",),
        lane=Lane.COMPUTING,
    ),
    Part(
        "tours",
        "Fixed lives of the whole product keep all laws, and reach every task and changing route.",
        When.IN_CI,
        paths=("life/tours",),
        lane=Lane.COMPUTING,
    ),
    Part(
        "advisories",
        "No pinned package has a vulnerability in the list that can be read without PyPI's API.",
        When.IN_CI,
        # Status 77 means that the list cannot be fetched, which breaks no build.
        command=".venv/bin/python -m tests.tools.audit --offline || test $? -eq 77",
        needs=(),
        lane=Lane.COMPUTING,
    ),
    Part(
        "one-node",
        "A real node installs, starts, and survives a few kills.",
        When.IN_CI,
        paths=("real_nodes/one_node",),
    ),
    Part(
        "shared-cluster",
        "Three real nodes and a second region replicate, also while nodes are killed.",
        When.IN_CI,
        paths=("real_nodes/shared_cluster",),
    ),
    Part(
        "browser-short",
        "The main tasks of the admin work in a browser.",
        When.IN_CI,
        paths=("browser/short",),
    ),
    Part(
        "clients-from-pypi",
        "The S3 clients from PyPI behave as the manual's table says.",
        When.IN_CI,
        paths=("clients/from_pypi",),
    ),
    Part(
        "clients-from-elsewhere",
        "The S3 clients from Debian, npm and conda-forge behave as the manual's table says.",
        When.IN_CI,
        paths=("clients/from_elsewhere",),
    ),
    # One of these in each CI run.
    Part(
        "async-mode",
        "Nodes that answer a write before the others have it stay consistent.",
        When.IN_TURN,
        paths=("real_nodes/async_mode",),
        guards=(
            "replication/log/visibility",
            "replication/log/sending",
            "replication/repair/catch_up.py",
            "rs3gw/notifications",
            "rs3gw/celery.py",
            "rs3gw/server/broker.py",
            "rs3gw/server/beat.py",
        ),
    ),
    Part(
        "behind-proxies",
        "Nodes and sites work behind one address.",
        When.IN_TURN,
        paths=("real_nodes/behind_proxies",),
        guards=(
            "docker/proxies",
            "replication/regions/read_through",
            "rs3gw/server/http.py",
            "docs/reference/one-address.md",
        ),
    ),
    Part(
        "copy-jobs",
        "Copy jobs and large transfers between regions complete.",
        When.IN_TURN,
        paths=("real_nodes/copies",),
        guards=(
            "replication/regions/copying",
            "replication/regions/sending",
            "replication/regions/delete_guard",
            "rs3gw/bodies/transfers",
            "replication/jobs",
        ),
    ),
    Part(
        "failover",
        "Another region takes over, by the guide's commands.",
        When.IN_TURN,
        paths=("real_nodes/failover",),
        guards=(
            "replication/regions/failover",
            "replication/regions/standby",
            "replication/regions/mirrors",
            "docs/guide/fail-over.md",
        ),
    ),
    Part(
        "lost-nodes",
        "A region repairs what a lost node or a wrong clock has left.",
        When.IN_TURN,
        paths=("real_nodes/lost_nodes",),
        guards=("replication/repair", "replication/clocks", "rs3gw/bodies"),
    ),
    Part(
        "minio-drives",
        "A node that starts on the drives of a real MinIO answers as MinIO did.",
        When.IN_TURN,
        paths=("integration/importing/minio",),
        guards=("rs3gw/importing",),
    ),
    Part(
        "overview",
        "Real nodes report the truth when they fail and when they are idle.",
        When.IN_TURN,
        paths=("real_nodes/overview",),
        guards=(
            "rs3gw/conditions",
            "rs3gw/monitoring",
            "replication/regions/sync_status",
            "rs3gw/common/background_tasks",
        ),
    ),
    Part(
        "own-sql",
        "The code that has SQL of its own works on PostgreSQL.",
        When.IN_TURN,
        paths=_in(
            "integration",
            """replication/clocks replication/jobs replication/log replication/repair storage
            backup/test_backup.py backup/test_incremental.py console/test_overview.py
            monitoring/test_metrics.py replication/regions/copying/test_copy_jobs.py
            replication/regions/test_concurrent_definitions.py s3/test_versions.py
            s3/lifecycle/test_lifecycle_schedule.py s3/lifecycle/test_lifecycle_walk.py
            server/test_check.py server/test_commit_markers.py server/test_direct_statements.py
            server/test_traffic_tables.py""",
        ),
        command="$PYTEST --database postgres "
        "--ignore=tests/integration/storage/{disks,s3_bodies,test_storage_classes.py}",
        guards=(
            "rs3gw/storage",
            "rs3gw/common/database.py",
            "replication/models",
            "replication/migrations",
        ),
    ),
    Part(
        "readme",
        "The demo and the commands of the README work as printed.",
        When.IN_TURN,
        paths=("real_nodes/readme",),
        guards=("README.md", "rs3gw/server/devcluster"),
    ),
    Part(
        "tls",
        "Nodes and regions talk over TLS.",
        When.IN_TURN,
        paths=("real_nodes/tls",),
        guards=(
            "cluster/auto_certificate.py",
            "cluster/certificate_authority.py",
            "cluster/certificate_proofs.py",
            "cluster/certificates.py",
            "cluster/connections.py",
            "cluster/member_sockets.py",
            "cluster/signing_keys.py",
            "rs3gw/server/tls.py",
        ),
    ),
    Part(
        "two-sites",
        "Two mirrored sites keep their objects through an upgrade and the loss of each site.",
        When.IN_TURN,
        paths=("real_nodes/two_sites",),
        guards=(
            "replication/regions/mirrors",
            "replication/regions/standby",
            "replication/regions/gate",
            "docs/guide/two-sites.md",
        ),
    ),
    Part(
        "browser-pages",
        "All pages of the admin work in each theme and width.",
        When.IN_TURN,
        paths=("browser/pages",),
        guards=("templates", "rs3gw/console", "rs3gw/conditions/findings"),
    ),
    Part(
        "clients-over-tls",
        "All S3 clients work over TLS.",
        When.IN_TURN,
        paths=("clients/over_tls",),
        guards=("rs3gw/server/tls.py", "rs3gw/server/http_parser.py"),
    ),
    Part(
        "clients-three-nodes",
        "All S3 clients work through a proxy to three nodes in turn.",
        When.IN_TURN,
        paths=("clients/three_nodes",),
        guards=("replication/log/visibility", "docker/proxies"),
    ),
    Part(
        "terraform",
        "Terraform's AWS provider works against real nodes.",
        When.IN_TURN,
        paths=("clients/terraform",),
        guards=("rs3gw/s3/iam", "rs3gw/s3/setting_handlers", "docs/reference/terraform.md"),
    ),
    # Before a release.
    Part(
        "backups",
        "Regions come back from their backups, by the guide's commands.",
        When.BEFORE_RELEASE,
        paths=("real_nodes/backups",),
        guards=(
            "rs3gw/backup",
            "rs3gw/kms",
            "rs3gw/setup",
            "rs3gw/start",
            "rs3gw/bodies/backup_bodies.py",
            "docs/guide/backups.md",
        ),
    ),
    Part(
        "load",
        "Nodes bear many clients, large objects and full disks.",
        When.BEFORE_RELEASE,
        paths=("real_nodes/load",),
        guards=(
            "rs3gw/server/request_admission.py",
            "rs3gw/server/transfers.py",
            "rs3gw/bodies/placing",
            "replication/log/writes",
            "replication/log/receiving",
            "cluster/transport.py",
        ),
    ),
    Part(
        "membership",
        "Nodes join, stop, leave and come back.",
        When.BEFORE_RELEASE,
        paths=("real_nodes/membership",),
        guards=(
            "cluster/services",
            "cluster/core",
            "replication/member_changes.py",
            "rs3gw/server/token_startup.py",
            "rs3gw/setup",
        ),
    ),
    Part(
        "other-stores",
        "Real nodes take over from MinIO, and work beside other S3 servers.",
        When.BEFORE_RELEASE,
        paths=("real_nodes/other_stores",),
        guards=(
            "rs3gw/importing",
            "rs3gw/server/minio_command.py",
            "replication/regions/s3_endpoints",
            "rs3gw/bodies/tiered_bodies.py",
        ),
    ),
    Part(
        "protection",
        "Erasure-coded objects survive dead disks and nodes.",
        When.BEFORE_RELEASE,
        paths=("real_nodes/protection",),
        guards=(
            "rs3gw/bodies/*/piece_*.py",
            "rs3gw/bodies/core/schemes.py",
            "replication/repair/protection",
            "rs3gw/bodies/core/file_sets.py",
            "rs3gw/bodies/core/write_plans.py",
            "rs3gw/bodies/placing",
            "rs3gw/storage/core/file_segments.py",
            "rs3gw/storage/disks/held_files.py",
            "rs3gw/storage/disks/new_files.py",
            "rs3gw/storage/disks/parallel_disks.py",
            "rs3gw/storage/disks/segment_writes.py",
            "docs/guide/protection.md",
        ),
    ),
    Part(
        "upgrades",
        "The data of every release opens, and a node works beside the last release.",
        When.BEFORE_RELEASE,
        paths=("real_nodes/upgrades",),
        guards=(
            "rs3gw/common/releases.py",
            "rs3gw/server/upgrade*.py",
            "rs3gw/start/migrating.py",
            "*/migrations",
            "tests/helpers/nodes/released_code.py",
        ),
    ),
    Part(
        "browser-real-nodes",
        "Whole tasks work in a browser, on clusters of real nodes.",
        When.BEFORE_RELEASE,
        paths=("browser/real_nodes",),
        guards=("rs3gw/teams", "rs3gw/people", "rs3gw/s3/admin", "cluster/admin"),
    ),
    Part(
        "installations",
        "The systemd services, the image, the compose files and the chart work on Debian.",
        When.BEFORE_RELEASE,
        paths=("real_nodes/installations",),
        needs=(Need.TOOLS, Need.DEBIAN),
        guards=(
            "docker",
            "rs3gw/setup",
            "rs3gw/server/systemd.py",
            "docs/guide/install.md",
            "docs/guide/two-sites.md",
            "docs/guide/upgrading.md",
        ),
    ),
    Part(
        "stories",
        "All scripted stories hold. They look inside nodes, for example at an object's pieces.",
        When.BEFORE_RELEASE,
        paths=("simulation/stories",),
        lane=Lane.COMPUTING,
    ),
    Part(
        "old-faults",
        "Each story in which a life once found a fault passes, and fails with the fault put back.",
        When.BEFORE_RELEASE,
        paths=("life/found",),
        lane=Lane.COMPUTING,
    ),
    Part(
        "lives-on-processes",
        "Lives keep their laws on real processes too.",
        When.BEFORE_RELEASE,
        paths=("life/on_processes",),
    ),
    Part(
        "postgresql",
        "All integration tests pass on PostgreSQL, except those that copy an SQLite database.",
        When.BEFORE_RELEASE,
        paths=("integration",),
        command="$PYTEST --database postgres",
        lane=Lane.COMPUTING,
    ),
    Part(
        "lowest-versions",
        "The product works with the lowest versions of packages that `pyproject.toml` allows.",
        When.BEFORE_RELEASE,
        paths=(
            "real_nodes/async_mode/test_celery.py",
            *_in(
                "integration",
                """api/test_api.py api/test_released_api.py console/test_admin_pages.py
                people/test_people.py people/test_single_sign_on.py s3/test_objects_api.py
                s3/test_versions.py replication/regions/s3_endpoints/test_failures.py
                replication/regions/s3_endpoints/test_sending.py""",
            ),
        ),
        needs=(Need.TOOLS, Need.LOWEST_VERSIONS),
        lane=Lane.COMPUTING,
    ),
    Part(
        "moto",
        "Copies, imports and body stores work with moto as the other S3 server.",
        When.BEFORE_RELEASE,
        paths=_S3_ENDPOINTS,
        # moto accepts any credentials and checksums, so the tests of wrong ones are left out.
        command='FOREIGN_SERVER=moto $PYTEST -k "not wrong_credentials and not wrong_bytes"',
        needs=(Need.TOOLS, Need.OTHER_SERVERS),
    ),
    Part(
        "seaweedfs",
        "Copies, imports and body stores work with SeaweedFS as the other S3 server.",
        When.BEFORE_RELEASE,
        paths=_S3_ENDPOINTS,
        command="FOREIGN_SERVER=seaweedfs $PYTEST",
        needs=(Need.TOOLS, Need.OTHER_SERVERS),
    ),
    Part(
        "chaos",
        "Real nodes keep their promises with cut networks, full disks, wrong clocks and loss of "
        "power.",
        When.BEFORE_RELEASE,
        paths=("faults/chaos/test_*.py",),
        # With mounts of its own, because a namespace of other tests would keep its disks in use.
        command="unshare --mount $PYTEST",
        needs=(Need.TOOLS, Need.LAB),
        lane=Lane.FAULTS,
        is_split=True,
    ),
    Part(
        "crash-points",
        "A node that is killed at any change of its disk leaves no torn operation.",
        When.BEFORE_RELEASE,
        command=f"{_CRASH}.points {_SEED}",
        lane=Lane.FAULTS,
    ),
    Part(
        "crash-copies",
        "No copy is lost when one of three nodes is killed while it fetches or drops a file.",
        When.BEFORE_RELEASE,
        command=f"{_CRASH}.copies {_SEED}",
        lane=Lane.FAULTS,
    ),
    Part(
        "crash-transfers",
        "Large objects arrive whole when both sites of a mirror are killed during transfers.",
        When.BEFORE_RELEASE,
        command=f"{_CRASH}.transfers {_SEED}",
        lane=Lane.FAULTS,
    ),
    Part(
        "crash-kills",
        "A loaded node loses no acknowledged write in 200 kills, and the checks notice a node "
        "that was broken on purpose.",
        When.BEFORE_RELEASE,
        command=f"{_CRASH}.run --kills 200 --prove {_SEED}",
        lane=Lane.FAULTS,
    ),
    Part(
        "crash-postgresql",
        "A loaded node on PostgreSQL loses no acknowledged write in 50 kills.",
        When.BEFORE_RELEASE,
        command=f"{_CRASH}.run --kills 50 --database postgres {_SEED}",
        lane=Lane.FAULTS,
    ),
    Part(
        "power-cuts",
        "A loss of power at any sync, rename or commit of a write or of coding loses nothing.",
        When.BEFORE_RELEASE,
        paths=("simulation/stories/test_power_lost_in_*.py",),
        command="EVERY_CUT=1 $PYTEST",
        needs=(),
        lane=Lane.FAULTS,
    ),
    # By hand: searches for new faults, and programs that write pages and pictures.
    Part(
        "new-examples",
        "Searches for new counterexamples to all properties.",
        When.BY_HAND,
        paths=_in("property", "alerts cluster common config importing replication s3"),
        command="$PYTEST --hypothesis-profile new",
        needs=(),
    ),
    Part(
        "more-schedules",
        "Runs `SCHEDULES=2000` schedules of the simulations, where CI runs 250.",
        When.BY_HAND,
        paths=_SIMULATIONS,
        command="ALL_SEEDS=1 RS3GW_SIM_SCHEDULES=${SCHEDULES:-2000} $PYTEST",
        needs=(),
    ),
    Part(
        "fuzz",
        "Gives each parser of network input `RUNS=10000` damaged inputs.",
        When.BY_HAND,
        paths=("property/fuzz",),
        command="RS3GW_FUZZ_RUNS=${RUNS:-10000} $PYTEST -o timeout=0",
        needs=(),
    ),
    Part(
        "fuzz-api",
        "Sends each REST operation `RUNS=20` requests that are drawn from its OpenAPI schema.",
        When.BY_HAND,
        command=".venv/bin/python -m tests.property.fuzz.schema --runs ${RUNS:-20}",
        needs=(Need.SCHEMA_TOOLS,),
    ),
    Part(
        "new-rule-stories",
        "Gives the model of rules new seeds for `MINUTES=10`. `SEED=7` replays and shortens one.",
        When.BY_HAND,
        command="MINUTES=${MINUTES:-10} .venv/bin/pytest -n0 -s --show-capture=no "
        "tests/simulation/rules/test_drawn_stories.py",
    ),
    Part(
        "takeovers",
        "Compares takeovers with a real MinIO after new random histories, for `MINUTES=10`. "
        "`SEED=7` replays a history.",
        When.BY_HAND,
        command=".venv/bin/python -m tests.integration.importing.minio.oracle $SEED "
        "${MINUTES:+--minutes $MINUTES}",
    ),
    Part(
        "soak",
        "Checks that `MINUTES=20` of load mark no node as failed.",
        When.BY_HAND,
        command=f".venv/bin/python -m tests.faults.chaos.calm ${{MINUTES:-20}} {_SEED}",
        needs=(Need.TOOLS, Need.LAB),
    ),
    Part(
        "audit",
        "Asks PyPI for known vulnerabilities of the pinned packages.",
        When.BY_HAND,
        command=".venv/bin/python -m tests.tools.audit",
        needs=(Need.SCHEMA_TOOLS,),
    ),
    Part(
        "coverage",
        "Writes into `.coverage-html` which branches the tests in one process take.",
        When.BY_HAND,
        command=".venv/bin/coverage run --branch -m pytest -q -n0"
        " tests/{unit,property,simulation,integration}"
        " && .venv/bin/coverage html && .venv/bin/coverage report --skip-covered --sort=cover",
    ),
    Part(
        "trips",
        "Prints how many functions and files a request or an event passes.",
        When.BY_HAND,
        command=".venv/bin/python -m tests.tools.bench.trips",
        needs=(),
    ),
    Part(
        "client-table",
        "Runs all S3 clients over HTTP, over TLS and against three nodes, and writes the manual's "
        "table of clients.",
        When.BY_HAND,
        command=".venv/bin/python -m tests.clients.matrix --write-docs",
    ),
    Part(
        "screenshots",
        "Takes pictures of every page into `.screenshots`, and renews those of the manual.",
        When.BY_HAND,
        paths=("browser/real_nodes/test_journey.py",),
        command="SCREENSHOTS_DIR=.screenshots $PYTEST && for name in $(ls docs/screenshots); do "
        "test ! -f .screenshots/$name || cp .screenshots/$name docs/screenshots; done",
    ),
    Part(
        "readme-pictures",
        "Takes the README's pictures from a demo.",
        When.BY_HAND,
        command=".venv/bin/python -m tests.tools.readme_pictures",
    ),
    # Benchmarks.
    _benchmark("cluster", "cluster_bench", "Five nodes beside MinIO and Garage.", Need.RIVALS),
    _benchmark("nodes", "node_count_bench", "The throughput of 1 to 15 nodes, from their costs."),
    _benchmark("scale", "scale_bench", "A node with up to a million objects.", Need.TOOLS),
    _benchmark("day", "day_bench", "What each task costs in a day of two sites."),
    _benchmark("regions", "distance", "A mirror on a long line, beside MinIO.", Need.TOOLS),
    _benchmark("backup", "backup_bench", "A backup beside rclone and restic.", Need.TOOLS),
    _benchmark("coding", "coding_bench", "Erasure coding on slowed disks, as root.", Need.TOOLS),
    _benchmark("journal", "journal_bench", "Four slowed drives beside MinIO, as root.", Need.TOOLS),
    _benchmark("takeover", "takeover_bench", "A start on MinIO's drives, as root.", Need.TOOLS),
    _benchmark("heal", "heal_bench", "How fast a lost disk is filled, and a backlog arrives."),
)
