"""Sending a part of a file that is still being written."""

import os
import socket
from concurrent.futures import ThreadPoolExecutor

import pytest

from rs3gw.common.file_ranges import FileRange

DATA = os.urandom(2**21)


class WrappedSocket(socket.socket):
    """Like a socket with TLS, it must get the bytes themselves."""

    def fileno(self):
        raise AssertionError("The bytes would bypass the wrapper.")


@pytest.fixture
def file(tmp_path):
    with (tmp_path / "file").open("w+b", buffering=0) as opened:
        opened.write(DATA)
        yield opened


@pytest.fixture(params=[socket.socket, WrappedSocket])
def ends(request):
    plain, receiver = socket.socketpair()
    with request.param(fileno=plain.detach()) as sender, receiver:
        sender.settimeout(60)
        receiver.settimeout(60)
        yield sender, receiver


def test_range_arrives_and_the_file_keeps_its_position(file, ends):
    with ThreadPoolExecutor(1) as thread, ends[1].makefile("rb") as stream:
        received = thread.submit(stream.read, len(DATA) - 10)
        FileRange(file.fileno(), 3, len(DATA) - 10).send_to(ends[0])
        assert received.result() == DATA[3:-7]
    assert file.tell() == len(DATA)


def test_range_beyond_the_end_fails(file, ends):
    with pytest.raises(OSError, match="shorter"):
        FileRange(file.fileno(), len(DATA) - 1, 2).send_to(ends[0])


def test_receiver_that_does_not_read_causes_a_timeout(file, ends):
    ends[0].settimeout(0.01)
    with pytest.raises(TimeoutError):
        FileRange(file.fileno(), 0, len(DATA)).send_to(ends[0])
