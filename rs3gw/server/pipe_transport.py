"""Carries Celery's messages through named pipes, on machines without Redis.

Each queue is one pipe in the node's `run` directory, which the workers of that queue keep open.
Every message is padded to the size that the kernel writes atomically, so any number of processes
can write and read without locks. A message is dropped if no worker runs or the pipe is full: it
only wakes a worker, and the sweep sends another one.
"""

import contextlib
import fcntl
import os
import select
from pathlib import Path
from queue import Empty
from typing import Any

from kombu.transport import virtual
from kombu.utils.json import dumps, loads

from rs3gw.common import clock, process_state

MESSAGE_BYTES = select.PIPE_BUF
MESSAGES_MAX = 256
# How soon a worker whose threads are all busy notices that one is free.
BUSY_SECONDS = 0.02
RETRY_SECONDS = 5.0
# The pipes that this process could not create, with the reason.
_refused: dict[Path, str] = process_state.resettable({})


class Channel(virtual.Channel):
    """The methods with a leading underscore are those that Kombu requires of a transport."""

    do_restore = False
    from_transport_options = (*virtual.Channel.from_transport_options, "directory")
    directory: str

    def __init__(self, *args: Any, **kwargs: Any) -> None:
        super().__init__(*args, **kwargs)
        self._readers: dict[str, int] = {}

    def basic_consume(self, queue: str, *args: Any, **kwargs: Any) -> Any:
        self._reader(queue)
        return super().basic_consume(queue, *args, **kwargs)

    def pipes_to_watch(self) -> list[int]:
        """Return the pipes that this channel consumes; none while it can take no message."""
        return list(self._readers.values()) if self.qos.can_consume() else []

    def close(self) -> None:
        super().close()
        while self._readers:
            os.close(self._readers.popitem()[1])

    def _put(self, queue: str, message: Any, **_: Any) -> None:
        data = dumps(message).encode().ljust(MESSAGE_BYTES)
        if len(data) > MESSAGE_BYTES:
            raise ValueError(f"a message of {len(data)} bytes is too large for a pipe")
        if reason := _refused.get(self._path(queue)):
            raise OSError(reason)
        with contextlib.suppress(OSError):
            writer = os.open(self._path(queue), os.O_WRONLY | os.O_NONBLOCK)
            try:
                os.write(writer, data)
            finally:
                os.close(writer)

    def _get(self, queue: str, timeout: float | None = None) -> Any:
        try:
            return loads(os.read(self._reader(queue), MESSAGE_BYTES))
        except BlockingIOError:
            raise Empty from None

    def _purge(self, queue: str) -> int:
        with contextlib.suppress(BlockingIOError):
            return len(os.read(self._reader(queue), MESSAGES_MAX * MESSAGE_BYTES)) // MESSAGE_BYTES
        return 0

    def _path(self, queue: str) -> Path:
        return Path(self.directory, f"queue-{queue}")

    def _reader(self, queue: str) -> int:
        """Return the open pipe of a queue; create it if it is missing or was deleted."""
        path = self._path(queue)
        if queue in self._readers:
            with contextlib.suppress(FileNotFoundError):
                if os.path.samestat(os.fstat(self._readers[queue]), path.stat()):
                    return self._readers[queue]
            os.close(self._readers.pop(queue))
        _create_pipe(path)
        # Open for writing too: otherwise the pipe would report its end after each sender.
        reader = self._readers[queue] = os.open(path, os.O_RDWR | os.O_NONBLOCK)
        # If the system allows no larger pipes, the usual 16 messages have to do.
        with contextlib.suppress(OSError):
            fcntl.fcntl(reader, fcntl.F_SETPIPE_SZ, MESSAGES_MAX * MESSAGE_BYTES)
        return reader


def _create_pipe(path: Path) -> None:
    try:
        path.parent.mkdir(mode=0o700, parents=True, exist_ok=True)
        with contextlib.suppress(FileExistsError):
            os.mkfifo(path, 0o600)
    except OSError as error:
        _refused[path] = f"{path} cannot be created: {error.strerror}"
        # Celery tries again at once.
        clock.sleep(RETRY_SECONDS)
        raise
    _refused.pop(path, None)


class Transport(virtual.Transport):
    """Sleeps until a message arrives, where Kombu's own would poll once a second."""

    Channel = Channel
    channels: Any
    cycle: Any
    driver_type = driver_name = "pipe"
    connection_errors = (*virtual.Transport.connection_errors, OSError)

    def drain_events(self, connection: Any, timeout: float | None = None, **_: Any) -> None:
        """Deliver one message.

        Raises:
            TimeoutError: None has arrived, or the worker has no free thread.
        """
        poller = select.poll()
        pipes = [pipe for channel in self.channels for pipe in channel.pipes_to_watch()]
        for pipe in pipes:
            poller.register(pipe, select.POLLIN)
        if pipes:
            poller.poll(None if timeout is None else timeout * 1000)
        else:
            # Celery acknowledges finished tasks only between two calls, so return soon.
            clock.sleep(BUSY_SECONDS)
        try:
            self.cycle.get(self._deliver)
        except Empty:
            raise TimeoutError from None
