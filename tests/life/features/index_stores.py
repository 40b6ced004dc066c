"""What befalls a node's `database`, or the `system` drive with its data directory."""

import re

from tests.life.feature_kit import advice, early_step, episode, only_if, step
from tests.life.features import disks, members, objects

JOURNAL_SECONDS = 60
RECOVERY_COMMAND = re.compile("setup --recover|backup restore --from-disks")


def is_lone_and_protected(installation):
    return len(installation.nodes()) == 1 and installation.is_protected and installation.nodes()[0]


@step
def store_is(life, node, store, mishap):
    """The node starts with it, and later gets its own store back."""
    bay = getattr(node, store)
    only_if(node.serves and node not in life.procedures and not node.index_drive)
    only_if(not {node.system, node.database} & life.accidents.keys())
    # With another node's settings, it would be that node.
    others = [(one, one.database) for one in life.nodes if one is not node and one.serves]
    others *= bay is not node.system
    if mishap == "full":
        disks.befall(life, bay, mishap, others)
        return
    if mishap == "old":
        # Members would go on with it, and the later one would then be the outdated one.
        only_if(len(node.site.nodes) == 1 and _has_fitting_snapshot(life, node, bay))
    life.disturb()
    node.power_off()
    disks.befall(life, bay, mishap, others)
    put_back, node.serves = life.accidents[bay], False

    def end():
        node.power_off()
        put_back()
        node.serves = True

    life.accidents[bay] = end
    # It may confirm the writes of others with a store that is taken away again.
    node.site.spare_disks = node.site.spare_nodes = 0
    node.start()


@early_step
def snapshot_store(life, node, store):
    only_if(life.is_calm and members.is_steady(life, node.site) and not node.index_drive)
    bay = getattr(node, store)
    with node.held_still():
        bay.snapshot = bay.drive.snapshot()
    life.state(Layouts)[bay] = _layout(life, node)


class Layouts(dict):
    """The machines and disks at the time of each snapshot. Its settings name those."""


def _has_fitting_snapshot(life, node, bay):
    return bay.snapshot and life.state(Layouts)[bay] == _layout(life, node)


def _layout(life, node):
    return life.nodes, [bay.drive for bay in node.disks]


def _has_index_on_disks(node):
    not_covered = " ".join(node.get("protection")["wanted"]["not_covered"])
    return "has each later change" in not_covered and "fail with the database" not in not_covered


def _prepare_loss(life, node):
    """Other nodes have the index, or else the disks have all of it."""
    only_if(members.is_steady(life, node.site))
    if node.site.nodes[1:]:
        life.lose_store(node.site, is_node=True)
        return
    only_if(life.is_calm and not life.procedures and node.site.spare_disks)
    is_kept = life.wait_until(lambda: _has_index_on_disks(node), JOURNAL_SECONDS)
    assert is_kept, f"unprotected: {node} does not keep its index on its disks"
    life.disturb()


def _lose_index(life, node):
    _prepare_loss(life, node)
    _take_away(life, node)


def _take_away(life, node):
    members.stop_caring_for(life, node)
    node.serves = False
    if node.site.nodes[1:]:
        life.model.doubt(since=life.model.period, spares_safe=True)


def _start_or_do_as_told(life, node):
    if not node.start() and (recovery := RECOVERY_COMMAND.search(node.output)):
        node.command(*recovery[0].split())
    elif "or replace the node" in " ".join(node.output.split()) and node.site.nodes[1:]:
        node.lose_system()
    elif "cluster-secret take" in node.output:
        members.copy_cluster_secret(node.site.admin, node)
    if node.site.nodes[1:]:
        return members.join(life, node)
    return _serve_and_confirm(life, node)


def _serve_and_confirm(life, node):
    if node.start():
        is_whole = not (life.accidents or node.site.has_lost_a_store) and len(life.procedures) < 2
        is_confirmed = node.get("confirmation").get("is_confirmed", default=True)
        assert is_confirmed or not is_whole, f"unfinished: {node} has all, and waits for a person"
        confirm(life, node)
    return members.serve(node)


@early_step
def roll_back(life, node, store):
    bay = getattr(node, store)
    only_if(_has_fitting_snapshot(life, node, bay))
    _lose_index(life, node)
    bay.drive.roll_back_to(bay.snapshot)
    node.start()
    life.procedures[node] = lambda: _start_or_do_as_told(life, node)


@early_step
def lose_database(life, node):
    _lose_index(life, node)
    _empty_database(life, node)


@early_step
def lose_power_and_database(life, node, syncs, then):
    """The power fails at one of the syncs of a write: in the database, or on any disk.

    The database is lost `at_once`, or once the node has `restarted` and written more.
    """
    only_if(not node.site.nodes[1:])
    _prepare_loss(life, node)
    node.hardware.syncs_left = syncs
    for key in "abcd" * syncs:
        if node.hardware.syncs_left:
            objects.put(life, 1, "plain", key, "tiny")
    node.hardware.syncs_left = 0
    node.power_off()
    if then == "restarted" and node.start():
        objects.put(life, 1, "plain", "d", "tiny")
    _take_away(life, node)
    _empty_database(life, node)


def _empty_database(life, node):
    if node.database is node.system:
        folder = node.index_drive.path if node.index_drive else node.system.path / "data"
        for path in folder.glob("rs3gw.sqlite3*"):
            path.unlink()
    else:
        node.database.replace_drive()
    node.start()
    life.procedures[node] = lambda: _start_or_do_as_told(life, node)


@early_step
def lose_index_drive(life, node):
    """A node on drives alone finds a new drive in place of that of its index, and recovers."""
    only_if(node.index_drive and not node.site.nodes[1:])
    _prepare_loss(life, node)
    bay = node.index_drive
    dead = only_if(disks.row_of(node, bay))
    life.lose_store(node.site, is_node=False)
    node.power_off()
    disks.replace_dead_disk(life, node, bay, dead)
    assert node.start() or life.accidents, f"start: {node} needs a person: {node.output}"


@early_step
def recover_on_new_machine(life, node):
    only_if(not node.site.nodes[1:] and not node.index_drive)
    _lose_index(life, node)
    node.lose_system()
    node.site.cluster_secret = ""

    def recover():
        if not node.has_settings:
            node.set_up("--recover")
        return _serve_and_confirm(life, node)

    life.procedures[node] = recover


@advice("node_unconfirmed")
def confirm(life, node):
    if not node.get("confirmation").get("is_confirmed", default=True):
        node.post("confirmation")


def _keeps_index_elsewhere(installation):
    return members.has_several(installation) or is_lone_and_protected(installation)


@episode(weight=5)
def an_index_store_has_a_mishap(lot):
    store = f"{lot.node()} {lot.one('database', 'database', 'system')}"
    return [f"store_is {store} {lot.one(*disks.MISHAPS)}", lot.one("wait 3", "pass_hours 2")]


@episode(_keeps_index_elsewhere, weight=4)
def an_index_is_rolled_back(lot):
    store = f"{lot.node()} {lot.one('database', 'system')}"
    changes = ["put 1 plain d large", "delete 1 sealed c"]
    return [f"snapshot_store {store}", *changes, "recover", f"roll_back {store}", "wait 3", "go_on"]


@episode(lambda one: len(one.nodes()) == 1, weight=3)
def an_old_index_is_used_for_a_while(lot):
    store, days = f"east-1 {lot.one('database', 'system')}", ["pass_hours 200", "pass_hours 2"] * 2
    changes = ["put 1 plain d large", "put 1 sealed a same"]
    return [f"snapshot_store {store}", *changes, f"store_is {store} old", *days]


@episode(_keeps_index_elsewhere, weight=3)
def a_database_is_lost(lot):
    return [f"lose_database {lot.node()}", "wait 3", "go_on"]


@episode(is_lone_and_protected, weight=5)
def power_fails_between_commit_and_journal(lot):
    loss = f"lose_power_and_database east-1 {lot.number(9)} {lot.one('at_once', 'restarted')}"
    return [loss, "wait 3", "go_on"]


@episode(lambda one: one.way == "drives" and len(one.nodes()) == 1, weight=10)
def the_drive_of_the_index_dies(lot):
    return ["lose_index_drive east-1", lot.pause(), "go_on"]


@episode(is_lone_and_protected, weight=3)
def a_lone_machine_is_lost(lot):
    return [f"recover_on_new_machine {lot.node()}", "go_on"]
