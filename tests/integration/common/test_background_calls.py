"""The thread that renews promises ends with the test that started it."""

import threading

from replication.log.visibility import promise_table
from replication.log.visibility.promise_requests import renewer
from rs3gw.common import clock
from tests.helpers import background_calls


def test_renewals_end_with_a_test_and_start_again_with_the_next_client(db, monkeypatch):
    renewed = threading.Event()
    monkeypatch.setattr(promise_table, "members", lambda: renewed.set() or [])
    monkeypatch.setattr(background_calls, "WAIT_SECONDS_MAX", 30)
    with monkeypatch.context() as patch:
        patch.setattr("replication.log.visibility.promise_requests.RENEW_SECONDS", 3600)
        renewer.record_client(clock.monotonic())
        background_calls.wait()
    assert not renewed.is_set()
    renewer.record_client(clock.monotonic())
    assert renewed.wait(30)
