"""Passes the state of paired regions from the worker to the node's other processes.

The file is written only when a state changes. It is overwritten in place, which also works on a
full disk, and it lets a lost region stay lost over a restart.
"""

import json
import os
from collections.abc import Mapping
from contextlib import suppress
from dataclasses import asdict
from pathlib import Path

from django.conf import settings

from replication.regions.sync_status.core.region_contact import Contact, ContactState
from rs3gw.common import unchanged_files

READ_ATTEMPTS = 2


def read_contacts() -> dict[str, Contact]:
    # A read that overlaps a write may be malformed.
    for _ in range(READ_ATTEMPTS):
        with suppress(OSError, ValueError, TypeError, LookupError, AttributeError):
            return {
                region: Contact(**values | {"state": ContactState(values["state"])})
                for region, values in json.loads(unchanged_files.read_bytes(_path())).items()
            }
    return {}


def write_contacts(contacts: Mapping[str, Contact]) -> None:
    data = json.dumps({region: asdict(one) for region, one in contacts.items()}).encode()
    _path().parent.mkdir(mode=0o700, exist_ok=True)
    with os.fdopen(os.open(_path(), os.O_WRONLY | os.O_CREAT, 0o600), "wb", buffering=0) as file:
        file.write(data.ljust(os.fstat(file.fileno()).st_size))


def _path() -> Path:
    return Path(settings.RS3GW_DATA_DIR) / "run" / "regions.json"
