"""The embedded broker recovers from the loss of its process or its socket."""

import os
import signal

import pytest
import redis

from rs3gw.common.environment.broker_url import redis_program, socket_path
from rs3gw.server.broker import EmbeddedBroker
from tests.helpers.servers import wait_until


@pytest.fixture
def broker(tmp_path, monkeypatch):
    # Not installed, like one that ssh forwards.
    monkeypatch.setenv("LC_ALL", "xx_XX.UTF-8")
    made = EmbeddedBroker(tmp_path, redis_program())
    made.start()
    wait_until(lambda: is_responding(tmp_path), seconds=10, what="the broker answers")
    yield tmp_path
    made.stop()


def is_responding(directory):
    with redis.Redis(unix_socket_path=str(socket_path(directory))) as client:
        try:
            return client.ping()
        except redis.RedisError:
            return False


def process_of(directory):
    """Return the broker's process id; None in the moment in which it is written."""
    return int((directory / "run" / "broker.pid").read_text() or 0) or None


def wait_for_new_process(directory, old):
    wait_until(lambda: process_of(directory) not in (old, None), seconds=20, what="a new broker")
    wait_until(lambda: is_responding(directory), seconds=20, what="it answers")


def test_killed_broker_is_restarted(broker):
    old = process_of(broker)
    os.kill(old, signal.SIGKILL)
    wait_for_new_process(broker, old)


def test_workers_share_broker_and_remaining_worker_restarts_it(tmp_path):
    first, second = (EmbeddedBroker(tmp_path, redis_program()) for _ in range(2))
    first.start()
    old = process_of(tmp_path)
    second.start()
    try:
        assert is_responding(tmp_path)
        assert process_of(tmp_path) == old
        first.stop()
        wait_for_new_process(tmp_path, old)
    finally:
        second.stop()


def test_output_of_a_failing_broker_goes_to_the_log_and_nowhere_else(tmp_path, caplog, capfd):
    program = tmp_path / "redis"
    program.write_text("#!/bin/sh\necho a banner\necho out of luck >&2\nexit 1\n")
    program.chmod(0o700)
    failing = EmbeddedBroker(tmp_path, str(program))
    failing.start()
    try:
        wait_until(lambda: "restarting it" in caplog.text, seconds=10, what="the warning")
    finally:
        failing.stop()
    warning = next(one for one in caplog.records if "restarting it" in one.message)
    assert warning.fields == {"last_lines": "a banner\nout of luck"}
    assert not {"a banner", "out of luck"} & set("".join(capfd.readouterr()).splitlines())
