"""Two batches that both bring the first change of a new bucket."""

import threading
import uuid
from concurrent.futures import ThreadPoolExecutor

import pytest
from django.db import connection, transaction

from replication.log import bucket_state
from rs3gw.common import clock, hlc
from rs3gw.storage.core.siblings import Stamp
from rs3gw.storage.models import Bucket


def test_concurrent_transactions_create_one_bucket_row(transactional_db):
    incarnation, stamp = str(uuid.uuid4()), Stamp(256, 1, hlc.pack(clock.now_ms()))
    has_started = threading.Event()

    def create():
        return bucket_state.apply_create(
            name="photos", incarnation=incarnation, owner="root", region="other", stamp=stamp
        )

    def create_in_thread():
        try:
            has_started.set()
            with transaction.atomic():
                return create()
        finally:
            connection.close()

    with ThreadPoolExecutor(1) as pool:
        with transaction.atomic():
            first, second = create(), pool.submit(create_in_thread)
            assert has_started.wait(30)
            with pytest.raises(TimeoutError):
                second.result(0.3)
        assert second.result(30).pk == first.pk == Bucket.objects.get().pk
