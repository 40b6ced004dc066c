"""A webhook over HTTPS, for a machine to run. It appends each message to a file."""

import ssl
from http.server import BaseHTTPRequestHandler, HTTPServer
from pathlib import Path


class Webhook(BaseHTTPRequestHandler):
    def do_POST(self):
        with Path("/root/messages").open("ab") as file:
            file.write(self.rfile.read(int(self.headers["Content-Length"])) + b"\n")
        self.send_response(204)
        self.end_headers()


if __name__ == "__main__":
    server, context = HTTPServer(("", 443), Webhook), ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain("/share/chat.crt", "/root/chat.key")
    server.socket = context.wrap_socket(server.socket, server_side=True)
    server.serve_forever()
