"""Decides what a starting node does: create itself, upgrade, recover, serve, wait or refuse.

Any store of a node can be lost, unmounted or replaced by an old copy, and a node that simply
started could then destroy data. So every command collects the `Evidence`, and calls `decide`:

1. `classification` says in which states the stores are, whatever the command is.
2. `ACTIONS` says what the command does about the first state that matters to it.
3. `start_reasons` has the message.

docs/reference/starts.md shows the results.
"""

from collections.abc import Mapping, Set
from dataclasses import dataclass
from enum import StrEnum

from rs3gw.start.core.classification import State, states_of
from rs3gw.start.core.doubts import Doubt, doubt_about
from rs3gw.start.core.evidence import Evidence, StartCommand
from rs3gw.start.core.start_reasons import reason_for

# How long a start waits for a drive, a lock or the web process before it gives up.
WAIT_SECONDS_MAX = 600.0
# How long a worker waits for its node to join a cluster. This is longer than other waits, because a
# person may have to approve the join.
JOIN_SECONDS_MAX = 3600.0


class Action(StrEnum):
    """What a starting node decides to do, after it has examined its folders and its database.

    The values are the words that `rs3gw check` prints, and that the manual uses.

    `TAKE_OVER` creates a node on the drives of a stopped MinIO. `GO_ON` is an ordinary start.
    `REJOIN` makes a node catch up from members or a paired region. `RECOVER` restores a backup.
    `UPGRADE` only migrates the tables; a start that goes on after that asks for a new verdict.
    """

    CREATE = "create"
    TAKE_OVER = "take over"
    JOIN = "join"
    UPGRADE = "upgrade"
    GO_ON = "go on"
    REJOIN = "rejoin"
    UNCONFIRMED = "start unconfirmed"
    RECOVER = "recover"
    WAIT = "wait"
    REFUSE = "refuse"


@dataclass(frozen=True, slots=True)
class Verdict:
    """The action that a starting node takes, and the reason for it.

    Attributes:
        reason: A message for the operator. A refusal names what was found, and a command to run.
        doubt: Set if the node must be marked as unconfirmed before it does anything else.
        wait_seconds: For `Action.WAIT`, how long the start may wait before it is refused.
    """

    action: Action
    reason: str
    doubt: Doubt | None = None
    wait_seconds: float = WAIT_SECONDS_MAX


_ALL = frozenset(StartCommand)
_SERVING = frozenset(way for way in _ALL if way.serves)
_INITIALISING = frozenset(way for way in _ALL if way.initialises)
_REFUSED = dict.fromkeys(_ALL, Action.REFUSE)


def _all(action: Action, *, but: Set[StartCommand] = frozenset()) -> dict[StartCommand, Action]:
    return dict.fromkeys(_ALL - but, action)


def _serving(action: Action) -> dict[StartCommand, Action]:
    return dict.fromkeys(_SERVING, action)


# What each command does in each state. A command that a row leaves out goes on to the next state.
ACTIONS: Mapping[State, Mapping[StartCommand, Action]] = {
    # `migrate` needs no folder if RS3GW_DATABASE_URL names the database.
    State.NAMED_DATABASE_UNUSABLE: {StartCommand.MIGRATE: Action.REFUSE},
    State.NAMED_DATABASE: {StartCommand.MIGRATE: Action.UPGRADE},
    State.IDENTITY_CONFLICT: _all(Action.REFUSE, but={StartCommand.RESTORE}),
    State.NODE_RUNS: _serving(Action.WAIT) | {StartCommand.RESTORE: Action.REFUSE},
    State.DRIVE_IN_USE: (
        _all(Action.REFUSE, but={StartCommand.COMMAND})
        | _serving(Action.WAIT)
        | {StartCommand.WORK: Action.WAIT}
    ),
    State.DATA_DIRECTORY_UNKNOWN: _REFUSED,
    State.DATA_DIRECTORY_UNMAPPABLE: _REFUSED,
    State.AWAITED_IN_UNFIT_PLACE: _serving(Action.REFUSE),
    State.AWAITED_BY_REGION: (
        _serving(Action.JOIN)
        | {StartCommand.WORK: Action.WAIT, StartCommand.INITIALISE: Action.REFUSE}
    ),
    State.UNFIT_TO_JOIN: {StartCommand.JOIN: Action.REFUSE},
    # A restore itself compares the folders with its backup.
    State.FOLDERS_USABLE: {StartCommand.RESTORE: Action.RECOVER, StartCommand.JOIN: Action.JOIN},
    # Only the web process creates, joins, upgrades and recovers a node.
    State.UNPREPARED: {StartCommand.WORK: Action.WAIT},
    # A real start fails earlier, in the settings. This row is for `rs3gw check`.
    State.CLUSTER_SECRET_MISSING: _serving(Action.REFUSE),
    State.DATABASE_UNUSABLE: _REFUSED | {StartCommand.COMMAND: Action.GO_ON},
    State.INDEX_RECOVERABLE: {StartCommand.SERVE_DRIVES: Action.RECOVER},
    State.INDEX_LOST: _REFUSED,
    State.DATABASE_WITHOUT_NODE: _REFUSED,
    State.KEY_NEEDED: _REFUSED,
    State.FOLDER_UNSAFE: _REFUSED,
    State.FOLDERS_UNFIT_FOR_LONE_NODE: _REFUSED,
    State.FOLDERS_UNFIT_FOR_MEMBER: _REFUSED,
    State.SETTINGS_UNREAD: _REFUSED,
    State.VOLUME_OVERLOOKED: _serving(Action.REFUSE),
    State.CLUSTER_UNDECIDED: dict.fromkeys(_INITIALISING, Action.REFUSE),
    State.NO_ROOM: _REFUSED,
    # `migrate` creates the node's secret key and tables, and nothing else.
    State.NO_NODE: _all(Action.REFUSE, but=_INITIALISING | {StartCommand.MIGRATE}),
    State.DRIVE_SILENT: _REFUSED | _serving(Action.WAIT),
    State.DRIVE_UNKNOWN: _REFUSED,
    State.STOPPED_MINIO: _all(Action.TAKE_OVER),
    State.EMPTY: _all(Action.CREATE),
    State.KEY_MISSING: _all(Action.REFUSE, but={StartCommand.MIGRATE}),
    State.DATABASE_OF_ANOTHER: _REFUSED,
    State.DATABASE_DAMAGED: _REFUSED,
    State.DATABASE_EMPTIED: _REFUSED,
    State.OLD_TABLES_MAY_BE_SHARED: {StartCommand.SERVE: Action.REFUSE},
    State.OLD_TABLES: _all(Action.UPGRADE),
    State.FIRST_START_UNFINISHED: _all(Action.CREATE),
    State.BEHIND_MEMBERS: _all(Action.REJOIN),
    State.DOUBTFUL: _all(Action.UNCONFIRMED),
    State.BEHIND_PARTNER: _all(Action.REJOIN),
    State.WHOLE: _all(Action.GO_ON),
}
# After an upgrade or a recovery, the next verdict has the doubt.
_MARKING_ACTIONS = frozenset({Action.CREATE, Action.REJOIN, Action.UNCONFIRMED})


def decide(evidence: Evidence) -> Verdict:
    """Return what the command `evidence.way` does with these stores."""
    state = next(state for state in states_of(evidence) if evidence.way in ACTIONS[state])
    action = ACTIONS[state][evidence.way]
    is_join_awaited = state is State.AWAITED_BY_REGION and action is Action.WAIT
    return Verdict(
        action,
        reason_for(state, evidence),
        doubt_about(evidence.history, evidence.drives) if action in _MARKING_ACTIONS else None,
        JOIN_SECONDS_MAX if is_join_awaited else WAIT_SECONDS_MAX,
    )
