"""Keeps the memory of a node while other nodes run in the same process."""

from itertools import takewhile

from replication.log.visibility.promise_table import table
from rs3gw.common import cache, process_state, version_files

_get = cache.Expiring.get
_expiring = set()


def get_and_remember(value):
    """Replace `Expiring.get`, to know which of these values exist."""
    _expiring.add(value)
    return _get(value)


class Memory:
    """A copy of dicts, sets, caches and promises. Other state is lost, as by a restart."""

    def __init__(self):
        kept = [one for one in process_state.registered if isinstance(one, dict | set) and one]
        self._containers = [(one, one.copy()) for one in (*kept, *map(vars, _expiring))]
        self._cache_version = cache.version()
        self._numbers = table.loaded_actor, table.held_version, _copy(table.own)
        self._promises = [
            (name, _copy(table.given[row]), _copy(table.held[row]))
            for row, name in enumerate(takewhile(bool, table.names))
        ]

    def restore(self):
        """Call it after `process_state.reset`."""
        for container, contents in self._containers:
            container.update(contents)
        version_files.mapped(cache.FILE_NAME)[:] = self._cache_version
        table.loaded_actor, table.held_version, table.own = self._numbers
        for row, promises in enumerate(self._promises):
            table.names[row], table.given[row], table.held[row] = promises


def _copy(structure):
    return type(structure).from_buffer_copy(structure)
