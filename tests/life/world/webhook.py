"""An HTTP server that keeps what is posted to it."""

import threading
from collections import defaultdict
from http.server import BaseHTTPRequestHandler
from socketserver import ThreadingTCPServer

HOST, PORT = "127.0.5.1", 8080


class Webhook(ThreadingTCPServer):
    url, status, daemon_threads = f"http://{HOST}:{PORT}", 200, True

    def __init__(self):
        super().__init__((HOST, PORT), _Handler)
        self.messages = defaultdict(list)
        threading.Thread(target=self._accept_forever, daemon=True).start()

    def _accept_forever(self):
        """`serve_forever` would poll in real time."""
        while True:
            self.process_request(*self.get_request())

    def handle_error(self, *_):
        """A node may lose its power before it has the answer."""

    def has_heard(self, path, text):
        return any(text.encode() in message for message in self.messages[path])


class _Handler(BaseHTTPRequestHandler):
    def do_POST(self):
        message, status = self.rfile.read(int(self.headers["Content-Length"])), self.server.status
        if status == 200:
            self.server.messages[self.path].append(message)
        self.send_response_only(status)
        self.send_header("Content-Length", "0")
        self.end_headers()
