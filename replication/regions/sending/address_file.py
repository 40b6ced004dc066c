"""Keeps what this node has learnt about the addresses of paired regions, for all its processes.

Each node reaches other addresses, so this is no setting of the region. It is written only when
something changes.
"""

import fcntl
import json
import os
from collections.abc import Callable, Collection, Mapping
from dataclasses import asdict
from functools import lru_cache
from pathlib import Path

from django.conf import settings

from replication.models import ReplicationRegion
from replication.regions.core.node_addresses import KnownAddresses
from rs3gw.common import unchanged_files

ByRegion = Mapping[str, KnownAddresses]


def read_all() -> ByRegion:
    try:
        return _parse(unchanged_files.read_bytes(_path()))
    except OSError, ValueError, TypeError, AttributeError:
        return {}


@lru_cache(maxsize=1)
def _parse(data: bytes) -> ByRegion:
    return {region: KnownAddresses(**values) for region, values in json.loads(data).items()}


def addresses_of(region: ReplicationRegion) -> KnownAddresses:
    return read_all().get(region.name, KnownAddresses()).for_endpoints(region.endpoints)


def update(region: ReplicationRegion, change: Callable[[KnownAddresses], KnownAddresses]) -> None:
    _rewrite(lambda: {**read_all(), region.name: change(addresses_of(region))})


def keep_only(regions: Collection[str]) -> None:
    _rewrite(lambda: {name: known for name, known in read_all().items() if name in regions})


def _rewrite(compute: Callable[[], ByRegion]) -> None:
    if compute() == read_all():
        return
    path = _path()
    path.parent.mkdir(mode=0o700, exist_ok=True)
    with path.with_suffix(".lock").open("a") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        with path.with_suffix(".new").open("w") as file:
            json.dump({region: asdict(known) for region, known in compute().items()}, file)
            file.flush()
            os.fsync(file.fileno())
        path.with_suffix(".new").replace(path)


def _path() -> Path:
    return Path(settings.RS3GW_DATA_DIR) / "run" / "region-addresses.json"
