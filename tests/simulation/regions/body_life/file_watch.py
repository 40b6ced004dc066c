"""Sees what happens to the files of bodies, by the calls that Python makes to the system."""

import contextlib
import os
import re
import sys
from functools import cache
from typing import NamedTuple

_BODY_FILE = re.compile(r"-disk-\d+/disk-[^/]+/(blobs/..|pieces/..|incoming|trash)/[^/]+$")
_watches = []


class Touch(NamedTuple):
    """The `action` is `read`, `write`, `name` for the target of a rename, or `delete`."""

    action: str
    path: str


@contextlib.contextmanager
def watched_files():
    """Yield a list that gets a `Touch` whenever a file of a body is opened, named or deleted."""
    _add_hook()
    _watches.append(touches := [])
    try:
        yield touches
    finally:
        _watches.pop()


@cache
def _add_hook():
    sys.addaudithook(_note)


def _note(event, arguments):
    if not _watches:
        return
    if event == "open":
        touch = Touch("write" if arguments[2] & os.O_ACCMODE else "read", str(arguments[0]))
    elif event == "os.rename":
        touch = Touch("name", str(arguments[1]))
    elif event == "os.remove":
        touch = Touch("delete", str(arguments[0]))
    else:
        return
    if _BODY_FILE.search(touch.path):
        _watches[-1].append(touch)
