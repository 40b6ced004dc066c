"""An application that holds requests until the test releases them."""

import threading

from tests.integration.server.raw import PATIENCE_SECONDS

GET = b"GET /a HTTP/1.1\r\nHost: a\r\n\r\n"


def shed_response(environ, start_response):
    start_response("503 Slow Down", [("Retry-After", "1")])
    return [b"later"]


class Gate:
    """An application that waits until the test lets it go on."""

    def __init__(self):
        self.entered = threading.Semaphore(0)
        self.opened = threading.Event()

    def __call__(self, environ, start_response):
        self.entered.release()
        assert self.opened.wait(PATIENCE_SECONDS)
        start_response("200 OK", [])
        return [b"done"]
