"""The states that each store of a node can have, and the evidence that a start finds for them."""

from dataclasses import replace
from functools import cache

from rs3gw.start.core.evidence import (
    Contents,
    Database,
    Evidence,
    Folder,
    History,
    Peers,
    Reach,
    Tables,
    Trace,
)
from rs3gw.storage.core.generations import Age

NAME, HOLDER = "node-1", "process 7 on host-1"
STATES = ("right", "empty", "old", "foreign", "full", "read-only", "away", "in use")
_UNUSABLE = {"contents": Contents.UNKNOWN, "problem": "Correct the database:\n  rs3gw check"}
DATABASES = {
    "right": {},
    "empty": {"contents": Contents.EMPTY, "tables": Tables.OLDER},
    # Only the drives and the peers can tell that a database is old.
    "old": {},
    "foreign": {"contents": Contents.FOREIGN},
    "full": {},
    "read-only": _UNUSABLE,
    "away": _UNUSABLE,
    "in use": {"contents": Contents.FOREIGN},
    "damaged": {"contents": Contents.DAMAGED},
    "from before an upgrade": {"tables": Tables.OLDER},
    "of a newer release": {"tables": Tables.NEWER, "problem": "Go forward again:\n  rs3gw check"},
}
_OF_ANY_FOLDER = {
    "right": {},
    "old": {},
    "full": {"free_bytes": 0},
    "read-only": {"is_writable": False},
    "in use": {"holder": HOLDER},
}
# A start does not wait for its peers, so it cannot tell these states apart.
PEERS = dict.fromkeys(STATES, (Peers.UNKNOWN, "")) | {
    "empty": (Peers.NONE, ""),
    "in use": (Peers.UNKNOWN, "host-1:9001"),
}


@cache
def _data_dir(state):
    folder = Folder(path="/index")
    others = {
        "empty": folder,
        "foreign": replace(folder, trace=Trace(store="MinIO", file="/index/a/b/xl.meta")),
        "away": replace(folder, reach=Reach.UNMOUNTED),
    }
    return others.get(state) or replace(folder, node=NAME, **_OF_ANY_FOLDER[state])


@cache
def _drive(number, state, *, has_backup, is_known, is_ahead, was_alone):
    folder = Folder(path=f"/drive-{number}", is_expected=is_known)
    others = {
        "empty": folder,
        "foreign": replace(folder, disk_of="stranger"),
        "away": replace(folder, reach=Reach.SILENT),
    }
    if state in others:
        return others[state]
    age = Age.OLDER if state == "old" else Age.NEWER if is_ahead else Age.SAME
    own = {"disk_of": NAME, "has_backup": has_backup, "age": age, "was_alone": was_alone}
    return replace(folder, **own, **_OF_ANY_FOLDER[state])


def evidence_of(way, *, database, data_dir, drives, peers, keeps_index_on_drives):
    """Return what a start finds if the stores of a node that has run are in these states."""
    directory = _data_dir(data_dir)
    has_node = directory.node is not None
    found = DATABASES[database]
    if not has_node and "contents" not in found:
        found = found | {"contents": Contents.FOREIGN}
    belonging, original_at = PEERS[peers]
    folders = tuple(
        _drive(
            number,
            state,
            has_backup=keeps_index_on_drives,
            is_known=has_node,
            is_ahead=database == "old",
            was_alone=belonging is Peers.NONE,
        )
        for number, state in enumerate(drives)
    )
    is_behind = database == "old" or found.get("contents", Contents.OWN) is not Contents.OWN
    has_newer = is_behind and any(one.has_backup and one.age is not Age.OLDER for one in folders)
    return Evidence(
        way=way,
        data_dir=directory,
        drives=folders,
        database=Database(
            **found,
            newer_index="from today" if has_newer else "",
            expects_backups=keeps_index_on_drives and has_node,
        ),
        peers=belonging,
        history=History(
            has_run=has_node,
            copy_reason="Its data directory is a copy." if data_dir == "old" else "",
            original_at=original_at,
        ),
    )
