"""Notices objects that the keyring no longer opens, while somebody still has the former one.

After the keys have changed, it reads the index once. It stays at the first such object.
"""

import json
from contextlib import suppress
from pathlib import Path
from typing import NamedTuple

from django.conf import settings
from django.db.models import TextField
from django.db.models.functions import Cast

from rs3gw.common import clock, identity, private_file, unchanged_files
from rs3gw.common.connection_errors import printable
from rs3gw.common.crypto import keyring
from rs3gw.common.errors import SealError
from rs3gw.storage import rows
from rs3gw.storage.core.objects import Entry
from rs3gw.storage.models import Bucket, ObjectState, ObjectVersion

BATCH_ROWS = 900
TURN_SECONDS = 1.0


class _Progress(NamedTuple):
    subject: str
    next_id: int = 0
    is_done: bool = False
    problem: str = ""


def problem() -> str:
    stored = _load()
    return stored.problem if stored.problem and stored.subject == _subject() else ""


def take_turn() -> bool:
    """Return whether there is more to read."""
    before = _load()
    progress = before if before.subject == _subject() else _Progress(_subject())
    deadline = clock.monotonic() + TURN_SECONDS
    while not progress.is_done:
        progress = _check_batch(progress)
        if progress.problem or clock.monotonic() > deadline:
            break
    if progress != before:
        private_file.write_durably(_path(), json.dumps(progress))
    return not (progress.is_done or progress.problem)


def _check_batch(progress: _Progress) -> _Progress:
    rest = ObjectVersion.objects.filter(pk__gte=progress.next_id).order_by("pk")
    ids = list(rest.values_list("pk", flat=True)[:BATCH_ROWS])
    if not ids:
        return _Progress(progress.subject, is_done=True)
    batch = rest.filter(pk__lte=ids[-1], state=ObjectState.LIVE)
    wrapped = batch.alias(text=Cast("headers", TextField())).filter(text__contains='"key_id"')
    for entry in rows.intact_entries(rows.read_rows(list(wrapped.values_list("pk", flat=True)))):
        if found := _problem_of(entry):
            return progress._replace(problem=found)
    return _Progress(progress.subject, ids[-1] + 1)


def _problem_of(entry: Entry) -> str:
    try:
        if "key" in (encryption := entry.headers.encryption):
            keyring.unwrap(encryption["key_id"], encryption["key"])
    except SealError as error:
        return f"{Bucket.objects.get(pk=entry.bucket_id)}/{printable(entry.key)}: {error.message}"
    return ""


def _subject() -> str:
    """A restored index comes with a new actor."""
    return f"{identity.load().actor} {keyring.fingerprint()}"


def _load() -> _Progress:
    with suppress(OSError, ValueError, TypeError):
        return _Progress(*json.loads(unchanged_files.read_bytes(_path())))
    return _Progress("")


def _path() -> Path:
    return Path(settings.RS3GW_DATA_DIR, "keyring-check.json")
