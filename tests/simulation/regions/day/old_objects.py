"""Writes objects straight into the indexes of nodes, as if they had been there for a month."""

import contextlib
import hashlib
from dataclasses import dataclass

from django.conf import settings
from django.core.management.sql import emit_post_migrate_signal
from django.db import connection, transaction

from rs3gw.common import clock, database, hlc
from rs3gw.storage import rows
from rs3gw.storage.core import row_sums
from rs3gw.storage.disks.body_folders import DATA_DIRECTORY_ID, data_folder
from rs3gw.storage.models import BodyLocation, ObjectVersion, VersionAttribute
from tests.helpers.large_data import DAY_MS

MODEL_KEY = "model"
AGE_DAYS = 30
SMALL_BYTES = 64
PAGE_OBJECTS = 100_000
_TRIGGERS = "SELECT name, sql FROM sqlite_master WHERE name GLOB 'storage_objectversion_*_insert'"
_PLACE = {name.strip('" '): at for at, name in enumerate(rows.ENTRY_COLUMNS.split(","))}


def key_of(number):
    return f"{number // 1000:05}/{number:08}.jpg"


def contents(name, *, is_file):
    size_bytes = settings.RS3GW_INLINE_BODY_MAX_BYTES + 1 if is_file else SMALL_BYTES
    return name.ljust(size_bytes)


@contextlib.contextmanager
def without_triggers(node):
    """Afterwards, the node computes its sums as it does after an upgrade."""
    triggers = dict(node.database.execute(_TRIGGERS))
    for name in triggers:
        node.database.execute(f"DROP TRIGGER {name}")
    yield
    # The census hears of the files from their own table, and need not read the index.
    node.database.execute(triggers["storage_objectversion_body_insert"])
    with node.entered():
        emit_post_migrate_signal(verbosity=0, interactive=False, db=connection.alias)
    assert dict(node.database.execute(_TRIGGERS)) == triggers


@dataclass(frozen=True, kw_only=True)
class OldObjects:
    """Objects like the bucket's `MODEL_KEY`, from a writer of their own.

    Attributes:
        sharing: So many objects in a row have the same body.
        bodies_per_file: One of so many bodies is a file; the others are in the database.
    """

    bucket: str
    count: int
    actor: int
    sharing: int = 1
    bodies_per_file: int
    prefix: str = ""

    def add_to(self, nodes):
        first_ms = clock.now_ms() - AGE_DAYS * DAY_MS
        for first in range(0, self.count, PAGE_OBJECTS):
            numbers = range(first, min(self.count, first + PAGE_OBJECTS))
            bodies = {n: self._body(n) for n in {number // self.sharing for number in numbers}}
            for node in nodes:
                with node.entered(), transaction.atomic():
                    _store(bodies.values(), clock.from_ms(first_ms))
                    entries = self._entries(self._model(), numbers, bodies, first_ms)
                    # Unlike the node's own functions, the driver converts no values.
                    node.database.executemany(rows.INSERT_ENTRY.replace("%s", "?"), entries)
                    self._add_attributes(numbers, hlc.pack(first_ms + DAY_MS))

    def _add_attributes(self, numbers, stamp):
        """As many objects as there are files had their tags removed later."""
        fields = {"name": "tagging", "value": {}, "set_actor": self.actor, "set_hlc": stamp}
        VersionAttribute.objects.bulk_create(
            VersionAttribute(actor=self.actor, seq=n + 1, set_seq=self.count + n + 1, **fields)
            for n in numbers[:: self.sharing * self.bodies_per_file]
        )

    def _body(self, number):
        is_file = number % self.bodies_per_file == 0
        data = contents(f"{self.actor} {number}", is_file=is_file).encode()
        return hashlib.sha256(data).hexdigest(), hashlib.md5(data).hexdigest(), data

    def _model(self):
        found = ObjectVersion.objects.filter(bucket__name=self.bucket, key=MODEL_KEY)
        row = list(rows.read_rows([found.get().pk])[0])
        row[_PLACE["actor"]] = self.actor
        row[_PLACE["checksums"]], row[_PLACE["checksum_type"]] = "{}", ""
        return row

    def _entries(self, row, numbers, bodies, first_ms):
        key, version, seq, stamp, sha256, etag, size = map(
            _PLACE.get, ("key", "version_id", "seq", "hlc", "sha256", "etag", "size_bytes")
        )
        has_versions, last_ms = row[version] != "null", None
        for number in numbers:
            if (at_ms := first_ms + number // 1000) != last_ms:
                modified = connection.ops.adapt_datetimefield_value(clock.from_ms(at_ms))
                last_ms, first_hlc = at_ms, hlc.pack(at_ms)
            row[key], row[seq] = self.prefix + key_of(number), number + 1
            row[sha256], row[etag], data = bodies[number // self.sharing]
            row[size], row[stamp] = len(data), first_hlc + number % 1000
            if has_versions:
                row[version] = f"{number:032x}"
            yield (*row[1:-2], *row_sums.row_checksums(row), modified)


def _store(bodies, written_at):
    small = [(name, data, written_at) for name, _, data in bodies if len(data) == SMALL_BYTES]
    files = {name: data for name, _, data in bodies if len(data) != SMALL_BYTES}
    database.execute_many(rows.INSERT_INLINE, small)
    for name, data in files.items():
        path = data_folder().file_path(name)
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_bytes(data)
    BodyLocation.objects.bulk_create(
        BodyLocation(sha256=name, disk=DATA_DIRECTORY_ID, size_bytes=len(data))
        for name, data in files.items()
    )
