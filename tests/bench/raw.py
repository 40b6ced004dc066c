"""The least that a server in Python can do for S3: the node's hashes and syncs, and no more.

It runs on the HTTP server of a node, without Django, signatures, versions or events. Small bodies
are rows of SQLite, and writes that wait together share a commit; larger ones are synced files.

    python -m tests.bench.raw PORT DIRECTORY
"""

import hashlib
import os
import queue
import sqlite3
import sys
import tempfile
import threading
import time
from concurrent.futures import Future
from pathlib import Path
from urllib.parse import parse_qsl

READ_BYTES = 512 * 1024
INLINE_BYTES_MAX = 16 * 1024
THREADS = 32
GROUP_MAX = 256
TABLE = """CREATE TABLE object (
    key TEXT PRIMARY KEY, size_bytes INTEGER, etag TEXT, name TEXT, body BLOB) WITHOUT ROWID"""
WRITE = "INSERT OR REPLACE INTO object VALUES (?, ?, ?, ?, ?)"
READ = "SELECT size_bytes, etag, name, body FROM object WHERE key = ?"
DELETE = "DELETE FROM object WHERE key = ?"
PAGE = "SELECT key, size_bytes, etag FROM object WHERE key > ? AND key < ? ORDER BY key LIMIT ?"
PARTS = "SELECT size_bytes, etag FROM object WHERE key > ? AND key < ? ORDER BY key"


class Store:
    """A table of objects in one directory, and the thread that writes it."""

    def __init__(self, directory):
        self.directory = Path(directory)
        self._jobs = queue.Queue()
        self._local = threading.local()
        self._databases = []
        self._connect().execute(TABLE)
        self._writer = threading.Thread(target=self._commit, daemon=True)
        self._writer.start()

    def close(self):
        """End the thread and close all connections."""
        self._jobs.put(None)
        self._writer.join()
        for database in self._databases:
            database.close()

    def _connect(self):
        path = self.directory / "index.sqlite3"
        database = sqlite3.connect(path, isolation_level=None, check_same_thread=False)
        self._databases.append(database)
        database.execute("PRAGMA journal_mode=WAL")
        database.execute("PRAGMA synchronous=FULL")
        return database

    def _commit(self):
        database = self._connect()
        while True:
            group = [self._jobs.get()]
            if group == [None]:
                return
            while len(group) < GROUP_MAX and not self._jobs.empty():
                group.append(self._jobs.get())
            database.execute("BEGIN IMMEDIATE")
            for statement, values, _ in group:
                database.execute(statement, values)
            database.execute("COMMIT")
            for _, _, done in group:
                done.set_result(None)

    def write(self, statement, *values):
        """Run a statement and return once it is durable."""
        done = Future()
        self._jobs.put((statement, values, done))
        done.result()

    def read(self, statement, *values):
        """Return the rows of a statement."""
        if not hasattr(self._local, "database"):
            self._local.database = self._connect()
        return self._local.database.execute(statement, values).fetchall()

    def receive(self, body, size_bytes):
        """Return (MD5, SHA-256, the bytes when they are few) of a body; its file is durable."""
        if size_bytes <= INLINE_BYTES_MAX:
            data = body.read(size_bytes)
            md5 = hashlib.md5(data, usedforsecurity=False)
            return md5.hexdigest(), hashlib.sha256(data).hexdigest(), data
        sha256, md5 = hashlib.sha256(), hashlib.md5(usedforsecurity=False)
        with tempfile.NamedTemporaryFile(dir=self.directory, buffering=0, delete=False) as file:
            while chunk := body.read(READ_BYTES):
                sha256.update(chunk)
                md5.update(chunk)
                file.write(chunk)
            os.fsync(file.fileno())
        Path(file.name).replace(self.directory / sha256.hexdigest())
        directory = os.open(self.directory, os.O_RDONLY)
        os.fsync(directory)
        os.close(directory)
        return md5.hexdigest(), sha256.hexdigest(), None

    def application(self, environ, start_response):
        """Answer one request (PEP 3333)."""
        answers = {"PUT": self._put, "POST": self._post, "DELETE": self._delete}
        answer = answers.get(environ["REQUEST_METHOD"], self._get)
        status, headers, body = answer(environ, dict(parse_qsl(environ["QUERY_STRING"])))
        start_response(status, headers)
        return body

    def _put(self, environ, query):
        size_bytes = int(environ.get("CONTENT_LENGTH") or 0)
        etag, name, body = self.receive(environ["wsgi.input"], size_bytes)
        key = environ["PATH_INFO"]
        if "partNumber" in query:
            key = f"{key}?{int(query['partNumber']):05}"
        self.write(WRITE, key, size_bytes, etag, name, body)
        return "200 OK", [("ETag", f'"{etag}"'), ("Content-Length", "0")], []

    def _post(self, environ, query):
        """Begin an upload in parts, or end it: what it was made of stays in its parts."""
        key = environ["PATH_INFO"]
        text = "<r><UploadId>one</UploadId></r>"
        if "uploadId" in query:
            parts = self.read(PARTS, f"{key}?", f"{key}?~")
            etag = hashlib.md5(bytes.fromhex("".join(part[1] for part in parts))).hexdigest()
            self.write(WRITE, key, sum(part[0] for part in parts), f"{etag}-{len(parts)}", "", None)
            text = f'<r><ETag>"{etag}-{len(parts)}"</ETag></r>'
        return "200 OK", [("Content-Length", str(len(text)))], [text.encode()]

    def _delete(self, environ, _query):
        self.write(DELETE, environ["PATH_INFO"])
        return "204 No Content", [], []

    def _get(self, environ, query):
        if "list-type" in query:
            return self._page(environ["PATH_INFO"], int(query["max-keys"]))
        found = self.read(READ, environ["PATH_INFO"])
        if not found:
            return "200 OK", [("Content-Length", "0")], []
        [(size_bytes, etag, name, body)] = found
        headers = [("ETag", f'"{etag}"'), ("Content-Length", str(size_bytes))]
        if environ["REQUEST_METHOD"] == "HEAD":
            return "200 OK", headers, []
        if body is None:
            return (
                "200 OK",
                headers,
                environ["wsgi.file_wrapper"]((self.directory / name).open("rb")),
            )
        return "200 OK", headers, [body]

    def _page(self, bucket, count):
        rows = self.read(PAGE, f"{bucket}/", f"{bucket}0", count)
        text = "".join(
            f"<Contents><Key>{key}</Key><ETag>{etag}</ETag><Size>{size}</Size></Contents>"
            for key, size, etag in rows
        ).encode()
        return "200 OK", [("Content-Length", str(len(text)))], [text]


def main():
    """Serve until killed."""
    os.environ.setdefault("RS3GW_SECRET_KEY", "b" * 40)
    os.environ.setdefault("DJANGO_SETTINGS_MODULE", "rs3gw.settings")
    from rs3gw.common.environment.cpu_cores import Affinity
    from rs3gw.server.http import HttpServer, ListenerConfig

    port, directory = sys.argv[1:]
    application = Store(directory).application
    config = ListenerConfig(
        host="127.0.0.1", port=int(port), app=application, threads=THREADS, name="raw"
    )
    server = HttpServer([config])
    server.start()
    affinity = Affinity(0)
    while True:
        time.sleep(affinity.INTERVAL_SECONDS)
        affinity.rebalance(server.listeners[0].answered_count)


if __name__ == "__main__":
    main()
