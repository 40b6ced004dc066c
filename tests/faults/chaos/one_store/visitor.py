"""A client that takes each change to another node, never retries, and notes what it is told."""

import itertools
import re
import threading

from tests.faults.chaos.client import NoAnswerError, NotSentError
from tests.faults.chaos.history import ABSENT, body_of, etag_of
from tests.faults.chaos.one_store.evidence import Attempt, Change, Race, Sight, Surprise
from tests.faults.chaos.region import ANSWER_SECONDS_MAX, thread_in

# In the index, and in a file that only some nodes keep.
SIZES_BYTES = (200, 20_000)
ERROR = re.compile(r"<(?:Code|Message)>([^<]*)")


class SurpriseError(Exception):
    """The client cannot go on; its history says why."""


class Visitor:
    """Lives on a thread in the clients' network. The value of an object is its entity tag.

    Attributes:
        bucket, key: An object that nobody else uses meanwhile.
        node: Where the last change went.
    """

    def __init__(self, cluster, nodes, bucket, key, rng):
        self.bucket, self.key, self.rng = bucket, key, rng
        self.nodes, self.node = nodes, rng.choice(nodes)
        self.history = []
        self._cluster = cluster
        self._clients = {n: cluster.client(n, timeout_seconds=ANSWER_SECONDS_MAX) for n in nodes}
        self._numbers = itertools.count(1)

    @property
    def path(self):
        return f"{self.bucket}/{self.key}"

    def close(self):
        for client in self._clients.values():
            client.close()

    def new_body(self):
        return body_of(f"{self.path}#{next(self._numbers)}", self.rng.choice(SIZES_BYTES))

    def ask(self, node, method, *, key=None, expected=(200, 204), **request):
        """Return a node's answer about the object, another key, or the bucket if `key` is ""."""
        bucket, key = request.pop("bucket", self.bucket), self.key if key is None else key
        try:
            answer = self._clients[node].send(method, bucket, key, **request)
        except (NotSentError, NoAnswerError) as error:
            told = f"no answer: {error}"
        else:
            if answer.status in expected:
                return answer
            told = " ".join([str(answer.status), *ERROR.findall(answer.body.decode("latin-1"))])
        names = [*dict(request.get("query", ())), *request.get("headers", ())]
        self.history.append(Surprise(node, " ".join([method, f"{bucket}/{key}", *names]), told))
        raise SurpriseError

    def send(self, method, **request):
        """Send a request to another node than the last one."""
        self.node = self._others()[0]
        return self.ask(self.node, method, **request)

    def note(self, subject, value):
        """Note what the last request has changed."""
        self.history.append(Change(subject, self.node, value))

    def put(self, **request):
        body = self.new_body()
        answer = self.send("PUT", body=body, **request)
        self.note(self.path, etag_of(body))
        return answer

    def delete(self):
        self.send("DELETE")
        self.note(self.path, ABSENT)

    def look(self, subject, view):
        """Note what `view(self, node)` shows at every node, first at those that may lag."""
        for node in [*self._others(), self.node]:
            self.history.append(Sight(subject, node, view(self, node), view.__name__))

    def race(self, condition, writes):
        """Send conditional writes at once; `writes` are (value, method, request) by node."""
        start, attempts = threading.Barrier(len(writes)), []

        def attempt(node, value, method, request):
            start.wait(ANSWER_SECONDS_MAX)
            try:
                answer = self.ask(node, method, headers=condition, expected=range(500), **request)
            except SurpriseError:
                return
            attempts.append(Attempt(node, value, answer.status))

        threads = [thread_in(self._cluster, attempt, n, *write) for n, write in writes.items()]
        for thread in threads:
            thread.join()
        if len(attempts) < len(writes):
            raise SurpriseError
        self.history.append(Race(self.path, *condition, tuple(attempts)))

    def _others(self):
        others = [node for node in self.nodes if node != self.node]
        return self.rng.sample(others, len(others))
