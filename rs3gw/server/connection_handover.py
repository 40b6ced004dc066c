"""Passes open connections between the web processes; clients notice nothing of it."""

import socket
from collections.abc import Iterator, Mapping


class Inboxes:
    """A queue of sockets for each process. Create it before forking."""

    def __init__(self, processes: int) -> None:
        kind = socket.SOCK_SEQPACKET | socket.SOCK_NONBLOCK
        self._pairs = [socket.socketpair(socket.AF_UNIX, kind) for _ in range(processes)]

    def reader(self, process: int) -> socket.socket:
        return self._pairs[process][1]

    def send(self, process: int, sock: socket.socket) -> bool:
        """Queue a copy of a socket; return False if the queue is full."""
        try:
            socket.send_fds(self._pairs[process][0], [b"c"], [sock.fileno()])
        except OSError:
            return False
        return True

    def receive(self, process: int) -> Iterator[socket.socket]:
        """Yield the queued sockets."""
        while True:
            try:
                descriptors = socket.recv_fds(self.reader(process), 1, 1)[1]
            except BlockingIOError:
                return
            for descriptor in descriptors:
                sock = socket.socket(fileno=descriptor)
                sock.set_inheritable(False)
                yield sock

    def close(self) -> None:
        for sender, reader in self._pairs:
            sender.close()
            reader.close()


def plan_moves(own: int, active_counts: Mapping[int, int]) -> list[int]:
    """Return a target process for each connection that `own` has above its share."""
    counts, targets = dict(active_counts), []
    while counts[own] - counts[target := min(counts, key=counts.__getitem__)] > 1:
        counts[own] -= 1
        counts[target] += 1
        targets.append(target)
    return targets
