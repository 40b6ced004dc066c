"""A webhook on loopback that keeps what it accepts."""

import json
import threading
from contextlib import contextmanager
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer


class _Handler(BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"

    def do_POST(self):
        body, status = self.rfile.read(int(self.headers["Content-Length"])), self.server.status
        if status == 200:
            self.server.messages.append((self.headers, body))
            self.server.records += json.loads(body).get("Records", [])
        self.send_response(status)
        self.send_header("Content-Length", "0")
        if self.server.retry_after:
            self.send_header("Retry-After", self.server.retry_after)
        self.end_headers()

    def log_message(self, *_):
        """Log nothing."""


@contextmanager
def webhook(address="127.0.0.1"):
    """Yield a server with `url`, `messages`, `records`, and the `status` that it answers with."""
    with ThreadingHTTPServer((address, 0), _Handler) as server:
        server.messages, server.records, server.status = [], [], 200
        server.retry_after = ""
        server.url = f"http://{address}:{server.server_port}/events"
        threading.Thread(target=server.serve_forever, args=(0.02,)).start()
        try:
            yield server
        finally:
            server.shutdown()


def rule(target="hook", *events, **filters):
    """Return a QueueConfiguration for boto3."""
    found = {
        "QueueArn": f"arn:aws:sqs:::{target}",
        "Events": list(events) or ["s3:ObjectCreated:*", "s3:ObjectRemoved:*"],
    }
    pairs = [{"Name": name, "Value": value} for name, value in filters.items()]
    return found | {"Filter": {"Key": {"FilterRules": pairs}}} if pairs else found


def subscribe(s3, *rules, bucket="photos", **more):
    s3.put_bucket_notification_configuration(
        Bucket=bucket, NotificationConfiguration={"QueueConfigurations": rules}, **more
    )
