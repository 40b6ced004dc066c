"""No change is lost to another, also with the shards and concurrent transactions of PostgreSQL."""

import uuid
from concurrent.futures import ThreadPoolExecutor, wait
from contextlib import contextmanager
from dataclasses import replace
from functools import partial

import pytest
from django.conf import settings
from django.contrib.auth.models import User
from django.db import connection, transaction

from replication.log import bucket_state
from replication.log.core.batch_encoding import Batch
from replication.log.receiving import applied_events, applier, copy_on_join
from replication.log.status import selectors
from replication.log.writes import bucket_writes
from replication.log.writes.register_writes import write_register
from replication.models import AppliedActor
from replication.regions.refusals.refused_buckets import REFUSED_BUCKETS as KIND
from rs3gw.common import clock, hlc
from rs3gw.shared_people import people_registers
from rs3gw.storage import commit
from rs3gw.storage.core.siblings import Stamp
from rs3gw.storage.models import Bucket
from rs3gw.storage.selectors import find_bucket

ACTOR, NAME = 5 << 8, "eu-west-1/photos"
VALUE = {"destination_bucket": "photos", "reason": "", "since_ms": 0}
pytestmark = [pytest.mark.django_db(transaction=True), pytest.mark.usefixtures("region")]


@contextmanager
def open_transaction():
    """Yield a function that begins other work, and lets it run until it has to wait."""
    begun = []

    def run(work):
        try:
            return work()
        finally:
            connection.close()

    def meanwhile(work, *arguments):
        begun.append(pool.submit(run, partial(work, *arguments)))
        wait(begun, timeout=0.5)
        return begun[-1]

    with ThreadPoolExecutor() as pool, transaction.atomic():
        yield meanwhile
    for one in begun:
        one.result()


@pytest.fixture
def arrive():
    event, region = write_register(KIND, NAME, VALUE), settings.RS3GW_REGION

    def arrive(seq, ahead_ms=0):
        stamp = event.hlc + hlc.pack(ahead_ms) + seq
        sent = replace(event, actor=ACTOR, seq=seq, hlc=stamp, origin_node="east-2")
        batch = Batch(sender_node="east-2", sender_region=region, cluster_id="", events=(sent,))
        applier.apply_batch(batch, applier.Sender(node_id="east-2", region=region))
        return stamp

    return arrive


def snapshot_with_later_registers(milliseconds):
    snapshot = copy_on_join.control_snapshot()
    for record in snapshot["registers"]:
        record["hlc"] += hlc.pack(milliseconds)
    return snapshot


def test_change_wins_over_an_arrived_value_from_a_faster_clock(arrive):
    assert arrive(1, ahead_ms=20_000) == KIND.last_write_hlc(NAME)

    write_register(KIND, NAME, None)

    assert KIND.read(NAME) is None


def test_change_wins_over_a_repaired_value_from_a_faster_clock():
    write_register(KIND, NAME, VALUE)
    copy_on_join.merge_control_snapshot(snapshot_with_later_registers(20_000))

    write_register(KIND, NAME, None)

    assert KIND.read(NAME) is None


@pytest.mark.parametrize("atomic_steps_max", [0, 100])
def test_repair_leaves_a_newer_value_that_arrives_meanwhile(arrive, monkeypatch, atomic_steps_max):
    monkeypatch.setattr(copy_on_join, "ATOMIC_STEPS_MAX", atomic_steps_max)
    snapshot = snapshot_with_later_registers(1)

    with open_transaction() as meanwhile:
        newest = arrive(1, ahead_ms=2)
        meanwhile(copy_on_join.merge_control_snapshot, snapshot)

    assert KIND.last_write_hlc(NAME) == newest


@pytest.mark.parametrize("work", ["repair", "cleanup"])
def test_bucket_that_was_made_again_keeps_its_new_versioning(work):
    bucket_writes.delete_bucket(bucket=bucket_writes.create_bucket(name="again"))
    bucket = bucket_writes.create_bucket(name="again")
    snapshot = {**copy_on_join.control_snapshot(), "registers": []}

    with open_transaction() as meanwhile:
        bucket_writes.put_bucket_setting(bucket=bucket, name="versioning", value="Enabled")
        if work == "repair":
            meanwhile(copy_on_join.merge_control_snapshot, snapshot)
        else:
            meanwhile(commit.run, partial(bucket_state.recompute_bucket_rows, "again"))

    assert find_bucket("again").versioning == "Enabled"


def test_two_batches_of_a_new_bucket_create_one_row():
    create = partial(
        bucket_state.apply_create,
        name="new",
        incarnation=str(uuid.uuid4()),
        owner="root",
        region="other",
        stamp=Stamp(ACTOR, 1, hlc.pack(clock.now_ms())),
    )

    with open_transaction() as meanwhile:
        first, second = create(), meanwhile(commit.run, create)
        assert not second.done()

    assert second.result().pk == first.pk == Bucket.objects.get(name="new").pk


def test_first_two_batches_of_a_writer_both_count(arrive):
    with open_transaction() as meanwhile:
        arrive(1)
        meanwhile(arrive, 2)

    assert selectors.frontiers()[ACTOR] == 2


def test_repair_forgets_no_batch_that_arrives_meanwhile(arrive):
    arrive(1)

    with open_transaction() as meanwhile:
        arrive(3)
        meanwhile(copy_on_join.adopt_frontiers, {str(ACTOR): 2})

    assert selectors.frontiers()[ACTOR] == 3


def test_batches_that_settle_each_others_writers_do_not_deadlock():
    def save(actor, settled):
        with transaction.atomic():
            ranges = applied_events.lock_and_load([actor])
            applied_events.save(ranges, {actor: {1}}, {actor: "other"}, settled)

    for actor in (1, 2):
        save(actor, {})

    with open_transaction() as meanwhile:
        save(1, {})
        meanwhile(save, 2, {1: 5})
        save(1, {2: 5})

    assert list(AppliedActor.objects.filter(is_remote=True).values_list("settled")) == [(5,), (5,)]


def test_sharing_people_waits_for_an_arriving_person_without_a_deadlock(arrive, monkeypatch):
    User.objects.create_superuser("admin", password="seven long words that nobody would guess")
    monkeypatch.setattr("cluster.selectors.quorum_size", lambda: 2)

    with open_transaction() as meanwhile:
        arrive(1)
        published = meanwhile(people_registers.publish_changes)
        list(User.objects.select_for_update())

    assert published.result()
