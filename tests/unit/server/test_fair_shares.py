"""How clients share slots, the queue and the turns of transfers."""

import math
from dataclasses import replace
from types import SimpleNamespace

import pytest

from rs3gw.server import transfer_turns
from rs3gw.server.app import access_key_of
from rs3gw.server.http_limits import Request
from rs3gw.server.request_admission import EXEMPT_CLIENT, Admission, AdmissionConfig, Outcome
from rs3gw.server.transfer_turns import Ticket, Turns


def ask(admission, client):
    waiter = SimpleNamespace(outcome=None)
    outcome = admission.admit(waiter, Request(target=f"/?AWSAccessKeyId={client}".encode()))
    assert outcome is not Outcome.WAIT or admission.queue(waiter)
    return outcome


def flooded(reserve=0):
    """Return two slots and a queue of four, all taken by the client `flood`."""
    admission = Admission(
        AdmissionConfig(
            running_max=2,
            waiting_max=4,
            wait_seconds=600,
            is_limited=lambda _: True,
            shed_app=None,
            on_shed=lambda _: None,
            client_of=access_key_of,
            reserve=reserve,
        )
    )
    assert [ask(admission, "flood") for _ in range(7)][-2:] == [Outcome.WAIT, Outcome.SHED]
    return admission


def test_other_client_joins_full_queue_and_gets_the_next_slot():
    admission = flooded()
    assert ask(admission, "other") is Outcome.WAIT
    assert admission.release("flood").client == "other"
    assert admission.release("other").client == "flood"


def test_reserved_slot_is_only_for_a_client_without_one():
    admission = flooded(reserve=1)
    assert [ask(admission, "other") for _ in range(2)] == [Outcome.RUN, Outcome.WAIT]
    assert admission.release("other").client == "other"
    assert admission.release("other") is None


def test_many_clients_cannot_grow_the_queue_without_end():
    admission = flooded()
    for number in range(100):
        ask(admission, number)
    assert admission.waiting_count == 8


@pytest.mark.parametrize(
    ("target", "authorization", "key"),
    [
        (b"/b/k", "AWS4-HMAC-SHA256 Credential=KEY/20260101/r/s3/aws4_request", "KEY"),
        (b"/b/k?X-Amz-Credential=KEY%2F20260101", "", "KEY"),
        (b"/b/k?Expires=1&AWSAccessKeyId=KEY&Signature=s", "", "KEY"),
        (b"/b/Credential=KEY", "", ""),
        (b"/b/k?MyCredential=KEY", "", ""),
    ],
)
def test_requests_are_grouped_by_access_key(target, authorization, key):
    assert access_key_of(Request(target=target, headers={"authorization": authorization})) == key


def take(turns, holder, timeout_seconds):
    turns.ask(ticket := Ticket(holder, ""))
    return turns.wait(ticket, timeout_seconds)


def test_wait_for_a_turn_ends_at_its_timeout():
    turns = Turns({math.inf: 1})
    assert take(turns, "first", 0)
    assert not take(turns, "second", 0.01)
    turns.give_back("first")
    assert take(turns, "third", 0)


def test_turn_that_hangs_does_not_stop_the_others():
    turns = Turns({0.02: 1})
    assert all(take(turns, holder, 600) for holder in range(3))


def test_turns_make_way_until_a_transfer_is_overdue(monkeypatch):
    for name in ("MAKE_WAY_SECONDS", "MAKE_WAY_INTERVAL_SECONDS", "OVERDUE_SECONDS"):
        monkeypatch.setattr(transfer_turns, name, 600)
    turns = Turns({math.inf: 10})
    assert take(turns, "first", 0)
    turns.make_way()
    assert not take(turns, "second", 0.02)
    monkeypatch.setattr(transfer_turns, "OVERDUE_SECONDS", 0.01)
    assert take(turns, "third", 60)


def test_client_whose_uploads_wait_to_be_committed_cannot_begin_more():
    admission = flooded(reserve=1)
    admission.is_behind = lambda client: client == "behind"
    assert [ask(admission, name) for name in ("behind", "other")] == [Outcome.SHED, Outcome.RUN]


def test_slow_forms_of_the_admin_get_only_a_share_of_the_connections():
    admission = Admission(replace(flooded().config, is_limited=lambda _: False))
    admission.connections_share = lambda: 1
    assert ask(admission, "") is Outcome.EXEMPT
    admission.begin_transfer(EXEMPT_CLIENT)
    assert ask(admission, "") is Outcome.SHED
    assert admission.admit(SimpleNamespace(), Request(is_complete=True)) is Outcome.EXEMPT
