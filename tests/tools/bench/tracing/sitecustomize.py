"""Counts the functions that a node passes for each request and event, for `trips.py`.

Python imports a module of this name at its start, because `PYTHONPATH` names this folder. A trip
ends when one of DOORS returns, and the next one begins there: so it has everything that the thread
does for a request, from reading it to sending the answer to the one before.
"""

import json
import os
import sys
import threading
import time
from pathlib import Path

ROOT = str(Path(__file__).resolve().parents[4]) + os.sep
PACKAGES = tuple(ROOT + name + os.sep for name in ("rs3gw", "cluster", "replication"))
OUTPUT = os.environ.get("TRIPS_DIRECTORY", "")


def _request(scope):
    method, path = scope["environ"]["REQUEST_METHOD"], scope["environ"]["PATH_INFO"]
    if path.startswith(("/api/", "/healthz/")):
        return f"{method} {path}"
    return f"{method} {'object' if path.count('/') > 1 else 'bucket'}"


def _commit():
    """Return what a commit was of, by the module that wrote the rows."""
    for module in ("object_writes", "applier"):
        if any(file.endswith(f"/{module}.py") for file in _trips.files):
            return f"commit by {module}"
    return "commit"


DOORS = {
    ("rs3gw/server/app.py", "app"): _request,
    ("rs3gw/server/app.py", "peer_view"): lambda scope: "peer " + scope["request"].path,
    ("rs3gw/storage/commit.py", "_commit_group"): lambda scope: _commit(),
    ("replication/log/sending/event_transport.py", "send_bodies_and_batch"): lambda scope: (
        "event sent"
    ),
}


class _Trips(threading.local):
    def __init__(self):
        self.previous = ""
        self.begin()

    def begin(self):
        self.calls = self.moves = self.statements = 0
        self.files, self.last, self.steps = set(), "", []


_trips = _Trips()
_is_ours = {}


def _watch(frame, event, arg):
    if event == "c_call":
        if arg.__name__ in ("execute", "executemany") and "sqlite" in str(type(arg.__self__)):
            _trips.statements += 1
            text = frame.f_locals.get("statement") or frame.f_locals.get("query") or ""
            _trips.steps.append(f"    SQL {text[:90]}")
        return
    if event not in ("call", "return"):
        return
    code = frame.f_code
    file = code.co_filename
    is_ours = _is_ours.get(file)
    if is_ours is None:
        is_ours = _is_ours[file] = file.startswith(PACKAGES)
    if not is_ours:
        return
    if event == "call":
        _trips.calls += 1
        _trips.files.add(file)
        _trips.moves += file != _trips.last
        _trips.last = file
        _trips.steps.append(f"{file[len(ROOT) :]} {code.co_qualname}")
    elif name := DOORS.get((file[len(ROOT) :], code.co_name)):
        counts = {
            "trip": name(frame.f_locals),
            "at": time.time(),
            "after": _trips.previous,
            "calls": _trips.calls,
            "files": sorted(_trips.files),
            "moves": _trips.moves,
            "statements": _trips.statements,
            "steps": _trips.steps,
        }
        with Path(OUTPUT, f"{os.getpid()}.jsonl").open("a") as output:
            output.write(json.dumps(counts) + "\n")
        _trips.previous = counts["trip"]
        _trips.begin()


if OUTPUT and {"serve", "worker"} & set(sys.argv):
    threading.setprofile(_watch)
