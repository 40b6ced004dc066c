"""A register keeps its newest value, also with the shards and many writers of PostgreSQL."""

import threading
from concurrent.futures import ThreadPoolExecutor, wait
from dataclasses import replace

import pytest
from django.contrib.auth.models import User
from django.db import connection, transaction

from replication.log import register_store
from replication.log.receiving import applier, copy_on_join
from replication.log.writes.register_writes import write_register
from replication.regions.refusals.refused_buckets import REFUSED_BUCKETS as KIND
from rs3gw.common import hlc
from rs3gw.shared_people import people_registers
from rs3gw.storage import commit
from rs3gw.storage.core.siblings import Stamp

NAME = "eu-west-1/photos"
VALUE = {"destination_bucket": "photos", "reason": "", "since_ms": 0}


def merge(stamp):
    register_store.write(KIND.scope, NAME, VALUE, stamp=stamp, author="")


def test_change_wins_over_an_arrived_value_from_a_faster_clock(region):
    first = write_register(KIND, NAME, VALUE)
    arrived = replace(first, actor=7, hlc=first.hlc + hlc.pack(20_000))
    applier.observe_clocks([arrived])
    merge(Stamp(arrived.actor, arrived.seq, arrived.hlc))

    write_register(KIND, NAME, None)

    assert KIND.read(NAME) is None


def test_change_wins_over_a_repaired_value_from_a_faster_clock(region):
    first = write_register(KIND, NAME, VALUE)
    snapshot = copy_on_join.control_snapshot()
    for record in snapshot["registers"]:
        record["hlc"] = first.hlc + hlc.pack(20_000)
    copy_on_join.merge_control_snapshot(snapshot)

    write_register(KIND, NAME, None)

    assert KIND.read(NAME) is None


@pytest.mark.django_db(transaction=True)
def test_values_that_arrive_at_once_leave_the_newest(region):
    together = threading.Barrier(4)

    def arrive(number):
        connection.ensure_connection()
        together.wait(30)
        try:
            commit.run(lambda: merge(Stamp(7, number, number)))
        finally:
            connection.close()

    with ThreadPoolExecutor(together.parties) as pool:
        for newest in range(4, 44, 4):
            list(pool.map(arrive, range(newest, newest - 4, -1)))
            assert KIND.last_write_hlc(NAME) == newest


@pytest.mark.django_db(transaction=True)
def test_sharing_people_waits_for_an_arriving_person_without_a_deadlock(region, monkeypatch):
    arriving = write_register(KIND, NAME, VALUE)
    User.objects.create_superuser("admin", password="seven long words that nobody would guess")
    monkeypatch.setattr("cluster.selectors.quorum_size", lambda: 2)

    def publish():
        try:
            return people_registers.publish_changes()
        finally:
            connection.close()

    with ThreadPoolExecutor(1) as pool, transaction.atomic():
        applier.observe_clocks([arriving])
        wait([published := pool.submit(publish)], timeout=0.5)
        list(User.objects.select_for_update())
    assert published.result()
