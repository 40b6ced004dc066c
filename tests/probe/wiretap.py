"""A relay on loopback that keeps the bytes of each connection."""

import select
import socket
import socketserver
import threading
from contextlib import suppress


class Wiretap(socketserver.ThreadingTCPServer):
    """Forwards `address` to a port; a context manager."""

    daemon_threads = True
    request_queue_size = 128

    def __init__(self, port):
        super().__init__(("127.0.0.1", 0), None)
        self.port, self.address = port, f"127.0.0.1:{self.server_address[1]}"
        self._pieces = []
        threading.Thread(target=self.serve_forever, args=(0.05,), daemon=True).start()

    def __exit__(self, *_):
        self.shutdown()
        self.server_close()

    def seen(self, *, tls):
        """Return what has passed since `clear`, on connections that began with or without TLS."""
        return b"".join(data for is_tls, data in self._pieces if is_tls == tls)

    def clear(self):
        self._pieces = []

    def finish_request(self, client, _):
        with suppress(OSError), socket.create_connection(("127.0.0.1", self.port)) as server:
            is_tls = client.recv(1, socket.MSG_PEEK) == b"\x16"
            ends = {client.fileno(): (client, server), server.fileno(): (server, client)}
            poller = select.poll()
            for sock in (client, server):
                sock.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
                poller.register(sock, select.POLLIN)
            while True:
                source, target = ends[poller.poll()[0][0]]
                if not (data := source.recv(65536)):
                    return
                self._pieces.append((is_tls, data))
                target.sendall(data)
