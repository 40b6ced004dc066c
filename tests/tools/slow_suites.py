"""The suites that are too slow for every CI run. Running this module names one of them.

It is the suite whose code has changed most since the commit `CI_BASE`, by default in the working
day before the last commit. If the code of none has changed, they take turns by the day.
"""

import os
import subprocess
import sys
from fnmatch import fnmatch

from tests.helpers.source_files import ROOT

DAY_SECONDS, WORKING_DAY_SECONDS = 24 * 3600, 8 * 3600
# Each suite, and the code that it guards besides its own folder.
GUARDED = {
    "tests/real_nodes/async_mode": [
        "replication/log/visibility",
        "replication/log/sending",
        "replication/repair/catch_up.py",
        "rs3gw/notifications",
        "rs3gw/celery.py",
        "rs3gw/server/broker.py",
        "rs3gw/server/beat.py",
    ],
    "tests/real_nodes/backups": [
        "rs3gw/backup",
        "rs3gw/kms",
        "rs3gw/setup",
        "rs3gw/start",
        "rs3gw/bodies/backup_bodies.py",
        "docs/guide/backups.md",
    ],
    "tests/real_nodes/behind_proxies": [
        "docker/proxies",
        "replication/regions/read_through",
        "rs3gw/server/http.py",
        "docs/reference/one-address.md",
    ],
    "tests/real_nodes/copies": [
        "replication/regions/copying",
        "replication/regions/sending",
        "replication/regions/delete_guard",
        "rs3gw/bodies/transfers",
        "replication/jobs",
    ],
    "tests/real_nodes/failover": [
        "replication/regions/failover",
        "replication/regions/standby",
        "replication/regions/mirrors",
        "docs/guide/fail-over.md",
    ],
    "tests/real_nodes/load": [
        "rs3gw/server/request_admission.py",
        "rs3gw/server/transfers.py",
        "rs3gw/bodies/placing",
        "replication/log/writes",
        "replication/log/receiving",
        "cluster/transport.py",
    ],
    "tests/real_nodes/lost_nodes": [
        "replication/repair",
        "replication/clocks",
        "rs3gw/bodies",
    ],
    "tests/real_nodes/membership": [
        "cluster/services",
        "cluster/core",
        "replication/member_changes.py",
        "rs3gw/server/token_startup.py",
        "rs3gw/setup",
    ],
    "tests/real_nodes/other_stores": [
        "rs3gw/importing",
        "rs3gw/server/minio_command.py",
        "replication/regions/s3_endpoints",
        "rs3gw/bodies/tiered_bodies.py",
    ],
    "tests/real_nodes/overview": [
        "rs3gw/conditions",
        "rs3gw/monitoring",
        "replication/regions/sync_status",
        "rs3gw/common/background_tasks",
    ],
    "tests/real_nodes/protection": [
        "rs3gw/bodies/*/piece_*.py",
        "rs3gw/bodies/core/schemes.py",
        "replication/repair/protection",
        "rs3gw/bodies/core/file_sets.py",
        "rs3gw/bodies/core/write_plans.py",
        "rs3gw/bodies/placing",
        "rs3gw/storage/core/file_segments.py",
        "rs3gw/storage/disks/new_files.py",
        "rs3gw/storage/disks/parallel_disks.py",
        "rs3gw/storage/disks/segment_writes.py",
        "docs/guide/protection.md",
    ],
    "tests/real_nodes/readme": ["README.md", "rs3gw/server/devcluster"],
    "tests/real_nodes/tls": [
        "cluster/auto_certificate.py",
        "cluster/certificate_authority.py",
        "cluster/certificate_proofs.py",
        "cluster/certificates.py",
        "cluster/connections.py",
        "cluster/member_sockets.py",
        "cluster/signing_keys.py",
        "rs3gw/server/tls.py",
    ],
    "tests/real_nodes/upgrades": [
        "rs3gw/common/releases.py",
        "rs3gw/server/upgrade*.py",
        "rs3gw/start/migrating.py",
        "*/migrations",
        "tests/helpers/nodes/released_code.py",
    ],
    "tests/browser/pages": ["templates", "rs3gw/console", "rs3gw/conditions/findings"],
    "tests/browser/real_nodes": ["rs3gw/teams", "rs3gw/people", "rs3gw/s3/admin", "cluster/admin"],
    "tests/clients/over_tls": ["rs3gw/server/tls.py", "rs3gw/server/http_parser.py"],
    "tests/clients/three_nodes": ["replication/log/visibility", "docker/proxies"],
    "tests/clients/terraform": [
        "rs3gw/s3/iam",
        "rs3gw/s3/setting_handlers",
        "docs/reference/terraform.md",
    ],
    "tests/real_nodes/installations": [
        "docker",
        "rs3gw/setup",
        "rs3gw/server/systemd.py",
        "docs/guide/two-sites.md",
        "docs/guide/upgrading.md",
    ],
}


def changed_suites(lines_by_file):
    """Return the suites whose code has changed, the most changed first."""
    lines = {
        suite: sum(
            count
            for file, count in lines_by_file.items()
            if any(fnmatch(f"{file}/", f"{path}/*") for path in (suite, *paths))
        )
        for suite, paths in GUARDED.items()
    }
    return sorted(filter(lines.get, lines), key=lines.get, reverse=True)


def suite_of_day(day):
    return list(GUARDED)[day % len(GUARDED)]


def _git(*words):
    return subprocess.check_output(["git", *words], cwd=ROOT, text=True).strip()


def _changed_lines(base):
    rows = (row.split("\t") for row in _git("diff", "--numstat", "--no-renames", base).splitlines())
    return {file: int(added) + int(removed) for added, removed, file in rows if added != "-"}


def _choose():
    last_seconds = int(_git("log", "-1", "--format=%ct"))
    before = f"--before={last_seconds - WORKING_DAY_SECONDS}"
    base = os.environ.get("CI_BASE") or _git("rev-list", "-1", before, "HEAD") or "HEAD"
    chosen, *left = changed_suites(_changed_lines(base)) or [
        suite_of_day(last_seconds // DAY_SECONDS)
    ]
    if left:
        sys.stderr.write(f'Also changed, and left to: make suites SUITES="{" ".join(left)}"\n')
    return chosen


if __name__ == "__main__":
    print(_choose())  # noqa: T201
