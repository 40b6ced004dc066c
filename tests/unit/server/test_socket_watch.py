"""How the transfers of a crowd wait for their sockets."""

import math
import select
import socket
import threading
from concurrent.futures import ThreadPoolExecutor

import pytest

from rs3gw.common import clock, crowd
from rs3gw.server import transfers
from rs3gw.server.transfer_turns import Ticket, Turns
from tests.integration.server.raw import PATIENCE_SECONDS, wait_until


@pytest.fixture
def ends():
    ours, theirs = socket.socketpair()
    with ours, theirs:
        yield ours, theirs


@pytest.fixture
def port(monkeypatch):
    """A port with a crowd, and a single turn."""
    monkeypatch.setattr(crowd, "transfers", set(range(crowd.FEW + 1)))
    made = transfers.Transfers(1, lambda: None)
    made.moving = Turns({math.inf: 1})
    return made


@pytest.fixture
def transfer(port):
    made = transfers.Transfer(port, "client", lambda: None)
    made.pause()
    return made


def test_thread_of_a_ready_socket_sleeps_until_it_has_a_turn(port, transfer, ends, monkeypatch):
    asking, ask = [], port.moving.ask
    ask(Ticket("other", ""))
    monkeypatch.setattr(
        port.moving, "ask", lambda one: (asking.append(threading.get_ident()), ask(one))
    )
    with ThreadPoolExecutor(1) as thread:
        waiting = thread.submit(transfer.wait, ends[0], select.POLLIN, PATIENCE_SECONDS)
        ends[1].send(b"x")
        wait_until(lambda: port.moving.are_wanted, "it is in the queue")
        assert not waiting.done()
        port.moving.give_back("other")
        assert waiting.result(PATIENCE_SECONDS)
        assert thread.submit(threading.get_ident).result() not in asking


def test_silent_socket_times_out_and_can_wait_again(transfer, ends):
    assert not transfer.wait(ends[0], select.POLLIN, 0.01)
    assert transfer.wait(ends[0], select.POLLOUT, PATIENCE_SECONDS)
    assert not transfer.wait(ends[0], select.POLLIN, 0.01)
    ends[1].close()
    assert transfer.wait(ends[0], select.POLLIN, PATIENCE_SECONDS)


def test_ready_socket_waits_for_the_delay(transfer, ends):
    began = clock.monotonic()
    assert transfer.wait(ends[0], select.POLLOUT, PATIENCE_SECONDS, 0.03)
    assert clock.monotonic() - began >= 0.03


def test_transfer_waits_by_itself_if_no_thread_can_start(transfer, ends, monkeypatch):
    def refuse(_):
        raise RuntimeError("can't start new thread")

    monkeypatch.setattr(threading.Thread, "start", refuse)
    assert transfer.wait(ends[0], select.POLLOUT, PATIENCE_SECONDS)
