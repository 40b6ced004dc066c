"""A node of 0.3.0, whose SQLite database is filled by SQL."""

import sqlite3
import subprocess
import sys
from contextlib import closing, contextmanager

import boto3

from tests.faults.crash.client import ACCESS_KEY, SECRET_KEY
from tests.helpers.nodes import released_code
from tests.helpers.server_process import ServerProcess, without_settings
from tests.helpers.servers import free_port

BUCKET = "bucket"
BODIES = {"small": b"s" * 100, "large": b"l" * 100_000}
FILL_CACHE_KIB = 512 * 2**10


class OldNode:
    """The only member of a region."""

    def __init__(self, directory):
        self.directory = directory
        self.database = directory / "data" / "rs3gw.sqlite3"
        self._address = f"127.0.0.1:{free_port()}"
        self.env = without_settings() | {
            "RS3GW_DATA_DIR": str(directory / "data"),
            "RS3GW_SECRET_KEY": "upgrade-" * 6,
            "RS3GW_BIND_ADDR": self._address,
            "RS3GW_CLUSTER_ENABLED": "true",
            "RS3GW_CLUSTER_SECRET": "upgrade-tests-only-0123456789abcdef",
            "RS3GW_CLUSTER_ADVERTISE_ADDR": f"127.0.0.1:{free_port()}",
            "RS3GW_WEB_PROCESSES": "1",
            "RS3GW_INIT_ACCESS_KEY": ACCESS_KEY,
            "RS3GW_INIT_SECRET_KEY": SECRET_KEY,
            "DJANGO_SETTINGS_MODULE": "rs3gw.settings",
        }
        keys = {"aws_access_key_id": ACCESS_KEY, "aws_secret_access_key": SECRET_KEY}
        self.s3 = boto3.client("s3", "us-east-1", endpoint_url=f"http://{self._address}", **keys)

    def create(self):
        """Let the old release store `BODIES`."""
        with self.serving(released_code.code_of(released_code.FORMAT_5, self.directory / "code")):
            self.s3.create_bucket(Bucket=BUCKET)
            for key, body in BODIES.items():
                self.s3.put_object(Bucket=BUCKET, Key=key, Body=body)
            tags = {"TagSet": [{"Key": "a", "Value": "b"}]}
            self.s3.put_object_tagging(Bucket=BUCKET, Key="large", Tagging=tags)

    @contextmanager
    def serving(self, manage):
        """Run the node with the `manage.py` of a release."""
        command = [sys.executable, manage, "serve", "--init", "--worker"]
        log_file = self.directory / "node.log"
        process = ServerProcess(command, env=self.env, log_file=log_file, cwd=self.directory)
        try:
            process.wait_for_answer(f"http://{self._address}/healthz/ready")
            yield process
        finally:
            self.s3.close()
            process.stop()

    def save_database(self):
        copy = self.directory / "saved.sqlite3"
        with closing(sqlite3.connect(self.database)) as database:
            database.execute("VACUUM INTO ?", [str(copy)])
        return copy

    def run(self, *words):
        """Run Python with the node's settings, and return what it prints."""
        options = {"env": self.env, "cwd": self.directory, "capture_output": True, "text": True}
        done = subprocess.run([sys.executable, *words], check=False, **options)
        assert not done.returncode, done.stdout + done.stderr
        return done.stdout


def add_objects(path, count):
    """Add objects, half of them small, with their rows in other tables, but without files.

    Half of them are still in the log, and a tenth have a part and tags.
    """
    with closing(sqlite3.connect(path, isolation_level=None)) as database:
        database.executescript(
            f"PRAGMA journal_mode=OFF; PRAGMA synchronous=OFF; PRAGMA cache_size=-{FILL_CACHE_KIB};"
            "PRAGMA ignore_check_constraints=ON"
        )
        # A node that has run for a while has worked off what its triggers note.
        found = "SELECT name, sql FROM sqlite_master WHERE type = 'trigger'"
        triggers = dict(database.execute(found))
        database.executescript("".join(f"DROP TRIGGER {name};" for name in triggers))
        _add_rows(database, count)
        database.executescript(";".join([*triggers.values(), "PRAGMA journal_mode=WAL"]))


def _add_rows(database, count):
    def add(table, like="", *, first=1, step=1, **changes):
        """Add a row for each `i`; other columns are those of the row that `like` selects."""
        names = [row[1] for row in database.execute(f"PRAGMA table_info({table})")]
        values = {f'"{n}"': changes.get(n, f't."{n}"') for n in names if n != "id"}
        model = f"(SELECT * FROM {table} WHERE {like} LIMIT 1) t CROSS JOIN" if like else ""
        added = database.execute(
            f"INSERT INTO {table} ({', '.join(values)}) WITH RECURSIVE n(i) AS "
            f"(SELECT {first} UNION ALL SELECT i + {step} FROM n WHERE i + {step} <= {count}) "
            f"SELECT {', '.join(values.values())} FROM {model} n"
        )
        assert added.rowcount, table

    [(last,)] = database.execute("SELECT seq FROM storage_clockshard")
    # Keys and hashes ascend, which fills the indexes several times as fast.
    sha256 = f"printf('%015x%049d', i * {16**15 // (count + 1)}, 0)"
    seq, key, half = f"{last} + i", "printf('photos/%012d', i)", count // 2
    small, large = (str(len(body)) for body in BODIES.values())
    entry = {"key": key, "seq": seq, "listed_sum": "NULL", "entry_sum": "NULL", "sha256": sha256}
    add("storage_objectversion", "1", size_bytes=f"iif(i % 2, {small}, {large})", **entry)
    add("storage_inlinebody", "1", step=2, sha256=sha256)
    add("storage_bodylocation", first=2, step=2, sha256=sha256, disk="'other'", size_bytes=large)
    add("storage_partreference", first=2, step=10, sha256=sha256, version_id="i")
    add("storage_versionattribute", "1", step=10, seq=seq)
    event = {"key": key, "seq": seq, "position": f"{seq} - {half}", "body_sha256": sha256}
    add("replication_replicationeventrecord", "kind = 'put_object'", first=half + 1, **event)
    database.execute(
        f"UPDATE storage_clockshard SET seq = seq + {count}, position = position + {count - half}"
    )
