"""What is applied of one writer at the same time all counts, also on PostgreSQL."""

from concurrent.futures import ThreadPoolExecutor, wait
from dataclasses import replace

import pytest
from django.db import connection, transaction

from replication.log.receiving import copy_on_join
from replication.log.status import selectors
from replication.log.writes.register_writes import write_register
from tests.integration.replication.log.test_bulk_merges import ACTOR, apply
from tests.integration.replication.log.test_register_races import KIND, NAME, VALUE

pytestmark = pytest.mark.django_db(transaction=True)


@pytest.fixture
def arrive(region):
    event = write_register(KIND, NAME, VALUE)
    return lambda seq: apply(replace(event, actor=ACTOR, seq=seq, origin_node="east-2"))


def overlap(first, second):
    """Begin `second` before `first` has committed."""

    def run_second():
        try:
            second()
        finally:
            connection.close()

    with ThreadPoolExecutor(1) as pool, transaction.atomic():
        first()
        wait([running := pool.submit(run_second)], timeout=0.5)
    running.result()


def test_first_two_batches_of_a_writer_both_count(arrive):
    overlap(lambda: arrive(1), lambda: arrive(2))

    assert selectors.frontiers()[ACTOR] == 2


def test_repair_forgets_no_batch_that_arrives_meanwhile(arrive):
    arrive(1)

    overlap(lambda: arrive(3), lambda: copy_on_join.adopt_frontiers({str(ACTOR): 2}))

    assert selectors.frontiers()[ACTOR] == 3
