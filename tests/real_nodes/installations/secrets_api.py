"""The two requests of the Kubernetes API with which the chart's job makes its secret."""

import json
import ssl
import subprocess
import sys
import tempfile
import threading
from contextlib import contextmanager
from http.server import BaseHTTPRequestHandler, HTTPServer
from pathlib import Path

PATH, TOKEN = "/api/v1/namespaces/data/secrets", "token-of-the-job"
NEW_CERTIFICATE = (
    "openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -keyout key -out ca.crt "
    "-subj /CN=api -addext subjectAltName=IP:127.0.0.1"
)


class Handler(BaseHTTPRequestHandler):
    def do_POST(self):
        secret, secrets = self._body(PATH, "application/json"), self.server.secrets
        is_new = secrets.setdefault(secret["metadata"]["name"], secret) is secret
        self._answer(201 if is_new else 409)

    def do_PATCH(self):
        name = self.path.rpartition("/")[2]
        for field, values in self._body(f"{PATH}/{name}", "application/merge-patch+json").items():
            self.server.secrets[name].setdefault(field, {}).update(values)
        self._answer(200)

    def _body(self, path, content_type):
        assert (self.path, self.headers["Content-Type"]) == (path, content_type)
        assert self.headers["Authorization"] == f"Bearer {TOKEN}"
        return json.loads(self.rfile.read(int(self.headers["Content-Length"])))

    def _answer(self, status):
        self.send_response(status)
        self.send_header("Content-Length", "0")
        self.end_headers()


class SecretsApi(HTTPServer):
    def __init__(self, account):
        super().__init__(("127.0.0.1", 0), Handler)
        self._account, self.secrets = account, {}
        Path(account, "token").write_text(TOKEN)
        subprocess.run(NEW_CERTIFICATE.split(), cwd=account, check=True, capture_output=True)
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        context.load_cert_chain(Path(account, "ca.crt"), Path(account, "key"))
        self.socket = context.wrap_socket(self.socket, server_side=True)

    def run_job(self, objects):
        """Run the rendered job's command here, with this server and its account."""
        [job] = [one for (kind, _), one in objects.items() if kind == "Job"]
        [container] = job["spec"]["template"]["spec"]["containers"]
        here = [f"https://127.0.0.1:{self.server_port}", self._account]
        line = [sys.executable, *container["command"][1:], *here, *container["args"][2:]]
        subprocess.run(line, check=True, timeout=60)


@contextmanager
def secrets_api():
    with tempfile.TemporaryDirectory() as account, SecretsApi(account) as api:
        threading.Thread(target=api.serve_forever, daemon=True).start()
        try:
            yield api
        finally:
            api.shutdown()
