"""A webhook and a mail server that record what they get."""

import contextlib
import socketserver
import threading
from http.server import BaseHTTPRequestHandler


@contextlib.contextmanager
def serving(handler, **attributes):
    with socketserver.ThreadingTCPServer(("127.0.0.1", 0), handler) as server:
        vars(server).update(attributes, port=server.server_address[1])
        threading.Thread(target=server.serve_forever, args=(0.005,)).start()
        try:
            yield server
        finally:
            server.shutdown()


class Receiver(BaseHTTPRequestHandler):
    """Records posted messages, or responds with the server's configured status."""

    def do_POST(self):
        body = self.rfile.read(int(self.headers["Content-Length"]))
        self.server.taken.append((dict(self.headers), body))
        self.send_response(self.server.status)
        self.send_header("Location", f"{self.server.url}/elsewhere")
        self.end_headers()
        self.wfile.write(getattr(self.server, "answer", b""))

    def log_message(self, *_):
        """Say nothing."""


class MailServer(socketserver.StreamRequestHandler):
    def handle(self):
        self.wfile.write(b"220 ready\r\n")
        for line in self.rfile:
            if line.upper().startswith(b"DATA"):
                self.wfile.write(b"354 go on\r\n")
                self.server.mails.append(b"".join(iter(self.rfile.readline, b".\r\n")))
            is_refused = any(address.encode() in line for address in self.server.refused)
            self.wfile.write(b"550 No such user\r\n" if is_refused else b"250 ok\r\n")
