"""The table of starts: the verdicts for the states that `tests/unit/start` goes through."""

from rs3gw.start.core.evidence import StartCommand
from rs3gw.start.core.verdict import decide
from tests.tools.docs.generated_parts import table
from tests.unit.start.store_states import DATABASES, STATES, evidence_of

RIGHT = {"database": "right", "data_dir": "right", "drives": ("right", "right")}
BLANK = {"database": "empty", "data_dir": "empty", "drives": ("empty", "empty")}
NODES = {
    "A lone node": (StartCommand.CREATE_AND_SERVE, "empty", False),
    "With its index on its drives": (StartCommand.CREATE_AND_SERVE, "empty", True),
    "The same, by `server`": (StartCommand.SERVE_DRIVES, "empty", True),
    "A member": (StartCommand.CREATE_AND_SERVE, "right", False),
}
NAMES = {
    ("database", "in use"): "in use by another node",
    ("data_dir", "old"): "a copy",
    ("data_dir", "foreign"): "another store's",
    ("drives", "foreign"): "another node's",
    ("drives", "empty"): "empty, as a mount point is",
}


def _cases():
    yield "All stores are right", RIGHT
    for state in list(DATABASES)[1:]:
        yield f"The database is {_name('database', state)}", RIGHT | {"database": state}
    for state in STATES[1:]:
        yield f"The data directory is {_name('data_dir', state)}", RIGHT | {"data_dir": state}
    for state in STATES[1:]:
        yield f"A drive is {_name('drives', state)}", RIGHT | {"drives": (state, "right")}
    yield "Only the drives are left", BLANK | {"drives": RIGHT["drives"]}
    yield "All stores are empty", BLANK
    yield "All are empty, but a drive is away", BLANK | {"drives": ("away", "empty")}
    yield "All are empty, but a drive is another node's", BLANK | {"drives": ("foreign", "empty")}
    yield (
        "All are empty, but the data directory is another store's",
        BLANK | {"data_dir": "foreign"},
    )


def _name(store, state):
    return NAMES.get((store, state), state)


def _verdicts(stores):
    for way, peers, keeps_index in NODES.values():
        evidence = evidence_of(way, **stores, peers=peers, keeps_index_on_drives=keeps_index)
        yield decide(evidence).action


def render():
    return table(["What is found", *NODES], [[name, *_verdicts(one)] for name, one in _cases()])
