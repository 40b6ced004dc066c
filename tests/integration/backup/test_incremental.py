"""A backup reads only what has changed, and still has exactly what the database has."""

import json
import os
import random
import shutil
import threading
from dataclasses import replace
from itertools import count
from pathlib import Path

import pytest
from django.db import connection, connections, transaction
from django.urls import reverse

from replication.log.writes import bucket_writes, object_writes
from replication.log.writes.register_writes import write_register
from rs3gw.backup import row_changes, scheduling, tables, tasks
from rs3gw.backup.core import region_format
from rs3gw.backup.core.backup_format import BackupError
from rs3gw.backup.core.region_format import PLAIN_MAGIC, VERSIONS, HeadName, bodies_of
from rs3gw.backup.destinations import FolderDestination
from rs3gw.backup.packs import index_blocks, pack_reads, packer
from rs3gw.backup.packs.pack_catalog import open_catalog
from rs3gw.backup.region import backup_sources, body_sending
from rs3gw.backup.s3_destination import S3Destination
from rs3gw.backup_status import node_backups
from rs3gw.backup_status.backup_registers import REPORTS, SCHEDULES
from rs3gw.bodies import body_reads
from rs3gw.common import node_confirmation
from rs3gw.config import services as config
from rs3gw.storage import selectors
from rs3gw.storage.core.objects import PartInfo
from rs3gw.storage.disks import blobs
from rs3gw.storage.models import InlineBody, ObjectVersion, RowChange
from tests.faults.crash.client import ACCESS_KEY, SECRET_KEY
from tests.helpers.command_lines import run
from tests.helpers.large_data import add_small_objects
from tests.integration.backup.schedules import (
    LARGE,
    back_up,
    collect,
    command,
    conditions,
    delete,
    flip,
    packs,
    put_some,
    schedule,
    work,
)
from tests.integration.replication.regions.s3_endpoints.servers import client_of
from tests.integration.storage.disks.disk_helpers import entry, put, read, read_all


@pytest.fixture(autouse=True)
def _small_blocks_in_subfolders(monkeypatch):
    monkeypatch.setattr(index_blocks, "BLOCK_ROWS", 32)
    monkeypatch.setattr(packer, "FLAT_PACKS_MAX", 0)


def photos():
    return selectors.find_bucket("photos")


def fill(number, prefix="k"):
    add_small_objects(photos(), keys := [f"{prefix}{one}" for one in range(number)])
    return keys


def tag(key):
    tags = {"name": "tagging", "value": lambda _: {"é": os.urandom(4).hex()}}
    object_writes.set_attribute(bucket=photos(), key=key, version_id=None, **tags)


def assert_equals_database(status):
    assert status.problem == ""
    [source], [name] = node_backups.sources(), HeadName.among([Path(status.last_file).name])
    head = (store := backup_sources.open_store(source)).read_head(name)
    with open_catalog(backup_sources.catalog_path(source)) as catalog:
        for table in ("storage.versionattribute", "storage.bucket", VERSIONS):
            rows = list(
                pack_reads.read_rows(pack_reads.body_reader(store, catalog), head.index, table)
            )
            live = tables.read_rows(tables.backed_up_models(has_index=True)[table])
            assert sorted([*row.values()] for row in rows) == json.loads(tables.to_json([*live]))
    sizes = dict(body for row in rows for body in bodies_of(row))
    assert (head.totals.bodies, head.totals.body_bytes) == (len(sizes), sum(sizes.values()))
    assert head.index.version_count == len(rows)


def before_sending(monkeypatch, action):
    real = body_sending.send_wanted
    monkeypatch.setattr(body_sending, "send_wanted", lambda packs: (action(), real(packs)))


def test_each_backup_has_all_scattered_changes_and_restores_alone(folder):
    chance, objects = random.Random(1), {key: key.encode() for key in fill(150)}
    schedule(folder, keep=3), work()
    for _ in range(5):
        for number, key in enumerate(chance.sample(sorted(objects), 24)):
            if number % 3 == 0:
                objects[key] = put(key, chance.choice([b"same", b"", os.urandom(20_000)]))
            elif number % 3 == 1:
                delete(key), objects.pop(key)
            else:
                tag(key)
        assert_equals_database(back_up())
        tasks.trim_row_changes()
    for head in sorted(folder.glob("*.rs3gw-region"))[:-1]:
        assert "is intact" in command(folder, "verify", head)
        head.unlink()

    command(folder, "restore", folder, "--replace")

    assert read_all(objects) == objects
    assert ObjectVersion.objects.filter(state="live").count() == len(objects)
    node_confirmation.confirm(), put("later")
    assert_equals_database(back_up())


def test_same_changes_send_the_same_beside_ten_times_the_objects(folder):
    def sent_bytes(keys):
        back_up()
        for key in keys[:: len(keys) // 20]:
            tag(key)
        return back_up().last_sent_bytes

    schedule(folder)
    assert 1.5 * sent_bytes(fill(300, "few")) > sent_bytes(fill(3000, "many"))


def test_bucket_that_is_made_again_has_none_of_its_old_rows(folder):
    put("cat"), schedule(folder), work(), delete("cat")
    bucket_writes.delete_bucket(bucket=photos()), bucket_writes.create_bucket(name="photos")
    put("dog")
    assert_equals_database(back_up())


@pytest.mark.parametrize("mishap", ["older catalog", "lost trigger", "too many notes"])
def test_changes_that_were_not_noted_are_found(folder, settings, monkeypatch, mishap):
    catalogs, copy = settings.RS3GW_DATA_DIR / "backup-catalogs", folder.with_name("copy")
    fill(100), put_some(cat=LARGE), schedule(folder), work()
    if mishap == "older catalog":
        shutil.copytree(catalogs, copy), tag("k1"), back_up(), tasks.trim_row_changes()
        shutil.copytree(copy, catalogs, dirs_exist_ok=True)
    elif mishap == "lost trigger":
        table = "" if connection.vendor == "sqlite" else "ON storage_objectversion"
        connection.cursor().execute(f"DROP TRIGGER storage_objectversion_backup_update {table}")
    else:
        monkeypatch.setattr(row_changes, "NOTES_MAX", 0)
        tag("k1"), tag("k2"), tasks.trim_row_changes()
        assert not RowChange.objects.exists()
    tag("k50")

    assert_equals_database(status := back_up())
    assert status.last_sent_bytes < LARGE


def test_nothing_is_noted_without_a_schedule(folder):
    put("cat"), schedule(folder), work(), put("cat")
    scheduling.remove("default", author=""), tasks.trim_row_changes(), put("cat")
    assert not RowChange.objects.exists()


def test_rows_that_commit_after_later_ones_are_not_missed(folder, monkeypatch):
    fill(40), schedule(folder), work()
    has_written, may_commit, real = threading.Event(), threading.Event(), row_changes.settled_marks

    def write_slowly():
        with transaction.atomic():
            fill(1, "slow"), ObjectVersion.objects.filter(key="k1").delete()
            has_written.set()
            # SQLite has one writer at a time.
            assert connection.vendor == "sqlite" or may_commit.wait(60)
        connections.close_all()

    (writer := threading.Thread(target=write_slowly)).start()
    assert has_written.wait(60)
    fill(1, "fast"), ObjectVersion.objects.filter(key="k2").delete()
    monkeypatch.setattr(row_changes, "settled_marks", lambda _: real(lambda _: may_commit.set()))
    back_up(), may_commit.set(), writer.join()

    assert_equals_database(back_up())


def test_space_is_freed_during_a_backup_which_then_takes_a_later_moment(folder, monkeypatch):
    put("cat")
    file = blobs.file_path(entry("cat").sha256)
    before_sending(monkeypatch, lambda: file.exists() and (put("cat", b"new"), collect()))
    schedule(folder)
    assert_equals_database(work())
    assert not file.exists() and not conditions()


def test_backup_ends_although_each_round_loses_a_body(folder, monkeypatch):
    written = [put("cat")]
    before_sending(monkeypatch, lambda: (written.append(put("cat")), collect()))
    schedule(folder)
    assert work().problem == "" and not node_backups.holds_all_bodies()
    command(folder, "restore", folder, "--replace")
    assert read("cat") == written[-2]


def test_interrupted_first_backup_sends_only_the_rest(folder, monkeypatch):
    monkeypatch.setattr(packer, "PACK_BYTES", LARGE)
    monkeypatch.setattr(body_sending, "SPAN_BYTES", 2**20)
    put_some(**dict.fromkeys("abcdef", LARGE))
    real, large = FolderDestination.put, count()

    def put_four(self, name, data, **options):
        if len(data) > LARGE and next(large) >= 4:
            raise BackupError("The line is dead.")
        real(self, name, data, **options)

    with monkeypatch.context() as patch:
        patch.setattr(FolderDestination, "put", put_four), schedule(folder)
        assert work().state == "failed"

    assert_equals_database(status := back_up())
    assert status.last_sent_bytes < 2.5 * LARGE and "is intact" in command(folder, "verify", folder)


def test_backup_after_the_loss_of_all_packs_is_whole(folder):
    fill(100), put("cat"), schedule(folder), work()
    shutil.rmtree(next(folder.glob("packs-*")))
    assert_equals_database(back_up())
    assert "is intact" in command(folder, "verify", folder)


def test_backup_of_the_first_format_opens_and_its_packs_are_used_later(folder, monkeypatch):
    fill(40), put_some(cat=LARGE), schedule(folder, keep=1)
    with monkeypatch.context() as patch:
        patch.setattr(region_format, "MAGIC", PLAIN_MAGIC)
        patch.setattr(packer, "FLAT_PACKS_MAX", 1000)
        work()
        status = back_up()
    assert_equals_database(status)
    assert Path(status.last_file).read_bytes().startswith(PLAIN_MAGIC)
    delete("k2")
    assert_equals_database(status := back_up())
    assert status.last_sent_bytes < LARGE and "is intact" in command(folder, "verify", folder)


def test_packs_in_subfolders_of_a_bucket_are_found_and_expire(folder, server, settings):
    settings.RS3GW_LOCAL_TARGETS, bucket = ["loopback"], f"vault-{os.urandom(4).hex()}"
    (provider := client_of(server.url)).create_bucket(Bucket=bucket)
    far = {"endpoint": server.url, "access_key": ACCESS_KEY, "secret_key": SECRET_KEY}
    put_some(cat=LARGE), schedule(f"s3://{bucket}/site a", keep=1, **far), work()
    put_some(cat=LARGE)
    assert_equals_database(back_up())
    assert (
        sum(one["Size"] for one in provider.list_objects_v2(Bucket=bucket)["Contents"]) < 2 * LARGE
    )


def test_trial_restores_the_settings_and_a_sample(folder):
    fill(320), schedule(folder), work()
    command(folder, "restore", folder, "--replace", "--trial-rows", "64")
    assert photos() and ObjectVersion.objects.count() == 64


def test_budget_decides_whether_rot_is_found_and_is_shown(folder, admin_client):
    put_some(cat=LARGE), schedule(folder, monthly_read_back_bytes=0), work()
    flip(packs(folder)[-1]), back_up()
    page = reverse("admin:backups")
    assert not conditions() and "read no packs" in admin_client.get(page).text

    assert not run("backup schedule --read-back 30MiB --no-wait")[0]

    assert back_up().monthly_check_bytes == 30 * 2**20 and conditions() == {"backup_mended"}
    for text in (admin_client.get(page).text, run("backup status")[1]):
        assert "about 30.0 MiB a month" in " ".join(text.split())


def test_budget_is_set_by_rest_file_and_admin(folder, admin_client):
    def post(size):
        body = {"monthly_read_back_bytes": size}
        return admin_client.post("/api/backups/schedule", body, "application/json")

    schedule(folder)
    assert post(-1).status_code == 400
    assert post(5000).json()["schedules"][0]["monthly_read_back_bytes"] == 5000
    fields = {"destination": str(folder), "monthly_read_back_bytes": "2 GiB"}
    [change] = config.plan({"backups": {"default": fields}}).changes
    assert change.after["monthly_read_back_bytes"] == 2**31
    fields |= {"contents": "everything", "interval_seconds": "1d", "start_time": "02:00", "keep": 7}
    for text, size in (("2 GiB", 2**31), ("", 2**31), ("0", 0)):
        form = fields | {"monthly_read_back_bytes": text}
        admin_client.post(reverse("admin:backup-change", args=["default"]), form)
        assert SCHEDULES.read("default").monthly_read_back_bytes == size


def test_no_table_of_a_trial_refers_to_one_that_it_leaves_out():
    for name, model in tables.backed_up_models(has_index=True).items():
        targets = {f.related_model._meta.label_lower for f in model._meta.fields if f.is_relation}
        is_left_out = name in row_changes.TABLES and name != VERSIONS
        assert is_left_out or targets.isdisjoint(row_changes.TABLES), name


def test_database_that_goes_back_during_a_backup_spoils_no_later_one(folder, monkeypatch):
    fill(40), schedule(folder), work()
    row = ObjectVersion.objects.filter(key="k1")
    row.update(content_type="undone")

    def fail_over(*_):
        raise BackupError("The connection is lost.")

    with monkeypatch.context() as patch:
        patch.setattr(tables, "read_rows", fail_over)
        assert back_up().state == "failed"
    row.update(content_type=""), RowChange.objects.all().delete()

    assert_equals_database(back_up())


def test_backup_fails_if_an_old_pack_is_deleted_meanwhile(folder, monkeypatch):
    put_some(cat=LARGE), schedule(folder), work()
    pack = packs(folder)[-1]
    before_sending(monkeypatch, lambda: pack.unlink(missing_ok=True))
    assert "lost files" in back_up().problem
    assert back_up().problem == "" and "is intact" in command(folder, "verify", folder)


def test_pack_that_was_put_back_is_restored_from(folder):
    objects = put_some(cat=LARGE)
    schedule(folder)
    first, pack = work().last_file, packs(folder)[-1]
    copy = pack.read_bytes()
    delete("cat"), collect(), flip(pack), back_up(), pack.write_bytes(copy)
    command(folder, "restore", first, "--replace")
    assert read_all(objects) == objects


@pytest.fixture
def downloads(monkeypatch):
    """The sizes of what is read of packs."""
    sizes, real = [], FolderDestination.read

    def counted(self, name, *span):
        for chunk in real(self, name, *span):
            sizes.append(len(chunk) * name.endswith(".pack"))
            yield chunk

    monkeypatch.setattr(FolderDestination, "read", counted)
    return sizes


def spoil_packs(patch, size_bytes_min, ending=b"oops"):
    def spoil(self, name, data, real=FolderDestination.put, **options):
        real(self, name, data[:-4] + ending if len(data) > size_bytes_min else data, **options)

    patch.setattr(FolderDestination, "put", spoil)


def test_new_packs_are_read_back_within_the_budget(folder, monkeypatch, downloads):
    monkeypatch.setattr(packer, "PACK_BYTES", 100_000)
    schedule(folder, monthly_read_back_bytes=30 * 500_000)
    for number in range(1, 5):
        put_some(**dict.fromkeys("abcdefghijkl", 100_000))
        assert back_up().problem == ""
        assert (number - 0.7) * 500_000 < sum(downloads) < number * 500_000


@pytest.mark.parametrize(
    ("budget", "ending", "problem"), [(2**30, b"oops", "other bytes"), (0, b"", "another size")]
)
def test_pack_that_arrives_damaged_fails_the_backup(folder, monkeypatch, budget, ending, problem):
    put_some(cat=LARGE), schedule(folder, monthly_read_back_bytes=budget)
    with monkeypatch.context() as patch:
        spoil_packs(patch, LARGE, ending)
        assert problem in work().problem and not any(folder.glob("*.rs3gw-region"))
    assert back_up().problem == "" and "is intact" in command(folder, "verify", folder)


def test_destination_that_has_changed_a_pack_must_prove_all_new_ones(folder, monkeypatch):
    monkeypatch.setattr(packer, "PACK_BYTES", 100_000)
    put_some(**dict.fromkeys("abcdef", 100_000))
    schedule(folder, monthly_read_back_bytes=30 * 250_000)
    with monkeypatch.context() as patch:
        spoil_packs(patch, 100_000)
        assert "other bytes" in work().problem
        schedule(folder, monthly_read_back_bytes=0)
        assert "other bytes" in back_up().problem
    assert back_up().problem == "" and "is intact" in command(folder, "verify", folder)


def test_compacted_pack_is_read_back_without_a_budget(folder, monkeypatch):
    put_some(cat=100_000, dog=900_000), schedule(folder, monthly_read_back_bytes=0), work()
    delete("dog"), spoil_packs(monkeypatch, 100_000)
    assert "other bytes" in back_up().problem


def test_index_of_a_damaged_backup_is_read_again_only_if_it_can_be_mended(folder, monkeypatch):
    cat = put_some(cat=LARGE)["cat"]
    schedule(folder)
    first = work().last_file
    delete("cat"), collect(), packs(folder)[-1].unlink(), back_up()

    with monkeypatch.context() as patch:
        patch.delattr(pack_reads, "read_rows")
        assert back_up().problem == "" and conditions() == {"backup_damaged"}

    put("found again", cat), back_up()
    assert conditions() == {"backup_mended"} and "is intact" in command(folder, "verify", first)


@pytest.mark.parametrize("others", [[SCHEDULES], [REPORTS], [SCHEDULES, REPORTS]])
def test_node_notes_changes_only_if_it_is_the_usual_or_the_last_one(folder, others):
    put("cat"), schedule(folder), work()
    for kind in others:
        [(name, value)] = kind.read_all().items()
        write_register(kind, name, replace(value, node_id="other"))
    tasks.trim_row_changes(), put("cat")
    assert RowChange.objects.exists() == (len(others) == 1)
    assert_equals_database(back_up())


def test_unusual_rows_and_small_bodies_are_read_in_batches(folder, monkeypatch):
    objects = {key: put(key, b"\0\xff," + key.encode()) for key in ("a\nb", '",-\u2028', "-", "%s")}
    part = PartInfo(number=1, etag="e", sha256=entry("-").sha256, size_bytes=4).to_json()
    put("parts", b""), ObjectVersion.objects.filter(key="parts").update(parts=[part] * 100)
    with monkeypatch.context() as patch:
        patch.delattr(body_reads, "read_body_range"), schedule(folder)
        assert_equals_database(work())
    command(folder, "restore", folder, "--replace")
    assert read_all(objects) == objects


@pytest.mark.parametrize("size_bytes", [100, 100_000, LARGE])
def test_body_with_wrong_bytes_is_not_stored(folder, size_bytes):
    fill(2), put_some(k2=size_bytes)
    if not InlineBody.objects.filter(sha256=entry("k2").sha256).update(data=b"wrong"):
        flip(blobs.file_path(entry("k2").sha256), 0)
    schedule(folder)
    assert "can read: 1, of objects such as photos/k2" in work().problem


def test_packs_go_to_a_bucket_side_by_side(folder, server, settings, monkeypatch):
    monkeypatch.setattr(packer, "PACK_BYTES", 100_000)
    settings.RS3GW_LOCAL_TARGETS, bucket = ["loopback"], f"vault-{os.urandom(4).hex()}"
    client_of(server.url).create_bucket(Bucket=bucket)
    all_under_way = threading.Barrier(4, timeout=30)

    def put_together(self, name, data, real=S3Destination.put, **options):
        if len(data) > 100_000:
            all_under_way.wait()
        real(self, name, data, **options)

    monkeypatch.setattr(S3Destination, "put", put_together)
    put_some(**dict.fromkeys("abcdefgh", 100_000))
    schedule(f"s3://{bucket}", endpoint=server.url, access_key=ACCESS_KEY, secret_key=SECRET_KEY)
    assert_equals_database(work())
