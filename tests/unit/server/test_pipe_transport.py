"""Celery's messages through named pipes."""

import contextlib
import shutil

import pytest
from kombu import Connection, Queue

from rs3gw.server.pipe_transport import MESSAGES_MAX, Transport


@pytest.fixture
def connect(tmp_path):
    options = {"directory": str(tmp_path / "run")}
    with contextlib.ExitStack() as stack:
        yield lambda: stack.enter_context(
            Connection(transport=Transport, transport_options=options)
        )


def consume(connection, prefetch_count=0):
    """Start to consume, and return the list that gets the messages."""
    messages = []
    connection.Consumer(
        [Queue("work")], on_message=messages.append, prefetch_count=prefetch_count
    ).consume()
    return messages


def send(connection, *bodies):
    for body in bodies:
        connection.Producer().publish(body, routing_key="work")


def drain(connection):
    with contextlib.suppress(TimeoutError):
        while True:
            connection.drain_events(timeout=0)


def test_each_message_reaches_exactly_one_idle_worker(connect):
    busy, free = connect(), connect()
    of_busy, of_free = consume(busy, prefetch_count=1), consume(free)
    send(connect(), "日本", "b", "c")
    drain(busy)
    drain(free)
    assert [[m.payload for m in each] for each in (of_busy, of_free)] == [["日本"], ["b", "c"]]
    of_busy[0].ack()
    send(connect(), "d")
    drain(busy)
    assert of_busy[1].payload == "d"


def test_sender_never_waits_for_a_missing_or_slow_worker(connect):
    sender, worker = connect(), connect()
    send(sender, "nobody listens")
    messages = consume(worker)
    send(sender, *range(MESSAGES_MAX + 10))
    drain(worker)
    assert 0 < len(messages) <= MESSAGES_MAX
    assert [message.payload for message in messages] == list(range(len(messages)))


def test_deleted_pipe_is_created_again(connect, tmp_path):
    worker = connect()
    messages = consume(worker)
    shutil.rmtree(tmp_path / "run")
    drain(worker)
    send(connect(), "a")
    drain(worker)
    assert [message.payload for message in messages] == ["a"]


def test_message_that_is_too_large_is_refused(connect):
    with pytest.raises(ValueError, match="too large"):
        send(connect(), "x" * 5000)
