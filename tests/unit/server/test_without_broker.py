"""A node on a file system without sockets and pipes, and a worker whose broker is down."""

import errno
import os
import queue

import pytest

from rs3gw.celery import NodeApp
from rs3gw.common.background_tasks.broker_fallback import BrokerFallback
from rs3gw.common.environment import socket_directory as sockets


@pytest.fixture
def data_dir(tmp_path, monkeypatch):
    monkeypatch.setattr(sockets, "MEMORY", tmp_path)
    return tmp_path / "data"


def chosen(data_dir):
    sockets.choose_socket_directory(data_dir)
    return sockets.socket_directory(data_dir)


def refuse_pipes(monkeypatch, number):
    def mkfifo(*_):
        raise OSError(number, os.strerror(number))

    monkeypatch.setattr(os, "mkfifo", mkfifo)


def test_sockets_stay_in_the_data_directory_even_if_it_is_full(data_dir, monkeypatch):
    assert chosen(data_dir) == data_dir / "run"
    assert not any(data_dir.iterdir())
    refuse_pipes(monkeypatch, errno.ENOSPC)
    assert chosen(data_dir) == data_dir / "run"


def test_substitute_is_used_only_while_it_is_private(data_dir, monkeypatch):
    refuse_pipes(monkeypatch, errno.EOPNOTSUPP)
    substitute = chosen(data_dir)
    assert substitute.parent == data_dir.parent
    substitute.chmod(0o777)
    assert chosen(data_dir) == data_dir / "run"


def test_worker_runs_its_own_tasks_when_the_broker_is_down(monkeypatch):
    fallback, ran = BrokerFallback(1, 1), queue.SimpleQueue()
    monkeypatch.setattr(NodeApp, "fallback", fallback)
    with NodeApp(set_as_current=False, broker="redis://127.0.0.1:9", fixups=[]) as app:
        app.conf.update(task_publish_retry=False, broker_transport_options={"max_retries": 0})

        @app.task(shared=False, ignore_result=True)
        def note(*, number):
            ran.put(number)

        for number in (1, 1, 2):
            note.delay(number=number)
            assert ran.get(timeout=60) == number
    fallback.stop()
