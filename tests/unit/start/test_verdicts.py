"""Every combination of stores and states gets a verdict that keeps the laws of a start."""

from dataclasses import replace
from itertools import combinations_with_replacement, islice, product

import pytest

from replication.regions.core.rollback_evidence import Findings, Loss
from rs3gw.start.core.classification import State, states_of
from rs3gw.start.core.evidence import (
    Contents,
    Database,
    Evidence,
    Folder,
    History,
    Peers,
    Reach,
    Settings,
    StartCommand,
    Tables,
    Trace,
)
from rs3gw.start.core.verdict import ACTIONS, Action, decide
from rs3gw.storage.core.generations import Age
from tests.unit.start.store_states import DATABASES, HOLDER, PEERS, STATES, evidence_of

HARMLESS = {Action.WAIT, Action.REFUSE}
WORKING = {"right", "full", "read-only"}
NEW = Evidence(
    way=StartCommand.CREATE_AND_SERVE,
    data_dir=Folder(path="/index"),
    database=Database(contents=Contents.EMPTY, tables=Tables.OLDER),
    history=History(has_run=False),
)


def all_stores():
    """Yield the states of all stores; the order of the two drives does not matter."""
    distinct_peers = {found: state for state, found in PEERS.items()}.values()
    drives = combinations_with_replacement(STATES, 2)
    for states in product(DATABASES, STATES, drives, distinct_peers):
        # Only a lone node keeps its index on its drives.
        for keeps_index in {False, states[3] == "empty"}:
            names = ("database", "data_dir", "drives", "peers", "keeps_index_on_drives")
            yield dict(zip(names, (*states, keeps_index), strict=True))


def broken_laws(stores, evidence, verdict):
    action, way, drives = verdict.action, evidence.way, stores["drives"]
    is_alone, is_taken = stores["peers"] == "empty", "in use" in (stores["data_dir"], *drives)
    if is_taken and way.serves and not (action is Action.WAIT and HOLDER in verdict.reason):
        yield "a second start waits, and names the owner"
    if is_taken and way is StartCommand.RESTORE and action is not Action.REFUSE:
        yield "nothing is restored under a running node"
    is_blank = stores["database"] == stores["data_dir"] == "empty"
    if action is Action.CREATE and not (is_blank and (not is_alone or set(drives) == {"empty"})):
        yield "no node is created over data, or beside a drive whose contents are unknown"
    if action is Action.REFUSE and "\n  " not in verdict.reason and HOLDER not in verdict.reason:
        yield "a refusal names a command"
    is_whole = stores["database"] in {"right", "full"} and stores["data_dir"] in WORKING
    is_ordinary = is_whole and not is_taken and stores["peers"] != "in use"
    if (
        is_ordinary
        and way not in {StartCommand.JOIN, StartCommand.RESTORE}
        and action is not Action.GO_ON
    ):
        yield "a node starts without a person, whatever has happened to its drives"
    is_upgrade = stores["database"] == "from before an upgrade" and stores["data_dir"] in WORKING
    if is_upgrade and way.serves and not is_taken and action is not Action.UPGRADE:
        yield "every start that serves upgrades the tables"
    may_write = action in {Action.GO_ON, Action.CREATE, Action.REJOIN} and way.serves
    if may_write and evidence.database.newer_index:
        yield "no database replaces a newer index on the drives"
    if may_write and is_alone and stores["database"] == "empty" and not is_blank:
        yield "a lone node does not take its lost index for an empty one"
    if way is StartCommand.WORK and action not in {*HARMLESS, Action.GO_ON, Action.UNCONFIRMED}:
        yield "a worker prepares nothing"
    if action is Action.GO_ON and stores["data_dir"] == "old" and way is not StartCommand.COMMAND:
        yield "a copy never passes for its original"


@pytest.mark.parametrize("way", StartCommand)
def test_every_combination_keeps_the_laws(way):
    broken = {}
    for stores in all_stores():
        evidence = evidence_of(way, **stores)
        for law in broken_laws(stores, evidence, verdict := decide(evidence)):
            broken.setdefault(law, (stores, verdict))
    assert not broken


@pytest.mark.parametrize(
    "way", [StartCommand.WORK, StartCommand.INITIALISE, StartCommand.MIGRATE, StartCommand.COMMAND]
)
def test_worker_and_commands_run_beside_their_own_node(way):
    stores = {"database": "right", "drives": ["in use"], "peers": "empty"}
    evidence = evidence_of(way, **stores, data_dir="in use", keeps_index_on_drives=True)
    assert decide(evidence).action is Action.GO_ON


def test_running_owner_of_a_foreign_disk_does_not_stop_a_node():
    disk = Folder(path="/drive", disk_of="stranger", holder=HOLDER)
    evidence = Evidence(
        way=StartCommand.SERVE, data_dir=Folder(path="/index", node="a"), drives=(disk,)
    )
    assert decide(evidence).action is Action.GO_ON


@pytest.mark.parametrize(
    ("settings", "command"),
    [
        (Settings(other_volume="/bitnami/minio/data"), "rs3gw server /bitnami/minio/data"),
        (Settings(lacks_cluster_secret=True), "openssl rand"),
        (Settings(unread_file="/srv/rs3gw.env"), "RS3GW_ENV_FILE=/srv/rs3gw.env rs3gw serve"),
    ],
)
def test_no_node_is_created_while_the_settings_overlook_something(settings, command):
    verdict = decide(replace(NEW, settings=settings))
    assert verdict.action is Action.REFUSE and command in verdict.reason


@pytest.mark.parametrize(
    ("store", "peers", "action"),
    [
        ("rs3gw", Peers.NONE, Action.REFUSE),
        ("rs3gw", Peers.UNKNOWN, Action.CREATE),
        ("Garage", Peers.UNKNOWN, Action.REFUSE),
    ],
)
def test_only_a_member_may_begin_over_files_of_a_node(store, peers, action):
    folder = Folder(path="/index", trace=Trace(store=store, file="/index/a"))
    assert decide(replace(NEW, data_dir=folder, peers=peers)).action is action


def test_first_node_of_a_region_may_begin_on_that_regions_disks():
    disk = Folder(path="/drive", disk_of="first", cluster_id="ours")
    for cluster_id, action in (("ours", Action.CREATE), ("other", Action.REFUSE)):
        evidence = replace(NEW, drives=(disk,), settings=Settings(cluster_id=cluster_id))
        assert decide(evidence).action is action


def test_backups_on_another_nodes_disk_count_only_if_no_disk_is_ours():
    ours, theirs = Folder(path="/a", disk_of="a"), Folder(path="/b", disk_of="b")
    evidence = Evidence(way=StartCommand.SERVE, data_dir=Folder(path="/index", node="a"))
    assert replace(evidence, drives=(ours, theirs)).compared_drives == (ours,)
    assert replace(evidence, drives=(theirs,)).compared_drives == (theirs,)


@pytest.mark.parametrize("reach", [Reach.SILENT, Reach.UNMOUNTED, Reach.UNREADABLE])
def test_takeover_begins_without_a_drive_that_is_away(reach):
    away = Folder(path="/drive/.rs3gw", reach=reach)
    evidence = replace(NEW, drives=(away,), settings=Settings(takes_over=True))
    assert decide(evidence).action is Action.TAKE_OVER


def test_interrupted_first_start_is_completed():
    evidence = replace(NEW, data_dir=Folder(path="/index", node="a"))
    assert decide(evidence).action is Action.CREATE


def test_restore_that_has_only_proposed_its_identity_is_completed():
    evidence = replace(NEW, database=Database(), history=History(has_run=False, is_marked=True))
    assert decide(evidence).action is Action.UNCONFIRMED


def test_plain_serve_on_a_copy_does_not_migrate_a_database_that_may_be_shared():
    evidence = Evidence(
        way=StartCommand.SERVE,
        data_dir=Folder(path="/copy", node="a"),
        database=Database(tables=Tables.OLDER, is_named=True),
        history=History(copy_reason="It is a copy."),
    )
    assert decide(evidence).action is Action.REFUSE


def test_states_do_not_depend_on_the_command_and_each_has_its_actions():
    assert ACTIONS.keys() == set(State)
    for stores in islice(all_stores(), 0, None, 37):
        evidence = evidence_of(StartCommand.SERVE, **stores)
        assert list(states_of(replace(evidence, way=None))) == list(states_of(evidence))


@pytest.mark.parametrize(("was_alone", "action"), [(True, "start unconfirmed"), (False, "go on")])
def test_newest_stamp_says_whether_members_have_what_the_database_lacks(was_alone, action):
    older = Folder(path="/a", disk_of="a", age=Age.NEWER, generation=1, was_alone=not was_alone)
    drives = (older, replace(older, path="/b", generation=2, was_alone=was_alone))
    data_dir = Folder(path="/index", node="a")
    assert (
        decide(Evidence(way=StartCommand.SERVE, data_dir=data_dir, drives=drives)).action == action
    )


def test_answer_of_a_paired_region_is_evidence():
    own = Database(contents=Contents.OWN, tables=Tables.CURRENT)
    node = Evidence(way=StartCommand.SERVE, data_dir=Folder(path="/index", node="a"), database=own)
    ahead = Findings(losses={"west": {256: Loss(kept={256: 7}, is_with_members=False)}})
    assert decide(replace(node, partners=ahead)).action is Action.REJOIN
    assert decide(replace(node, partners=Findings(unvouched=["west"]))).action is Action.GO_ON
    former = replace(node, database=replace(own, contents=Contents.FORMER))
    assert decide(former).action is Action.REFUSE
    assert decide(replace(former, partners=Findings(losses={"west": {}}))).action is Action.REJOIN
