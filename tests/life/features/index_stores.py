"""What befalls a node's `database`, or the `system` drive with its data directory."""

import re
import time

from tests.life.feature_kit import advice, early_step, episode, only_if, step
from tests.life.features import busy_clients, disks, members, multipart
from tests.life.world.namespaces import HOME

# A lone node backs its index up a minute after the last time.
INDEX_BACKUP_SECONDS = 80


def is_lone_and_protected(installation):
    return len(installation.nodes()) == 1 and installation.protection and installation.nodes()[0]


@step
def store_is(life, node, store, mishap):
    """The node starts with it, and later gets its own store back."""
    bay = getattr(node, store)
    only_if(node.serves and node not in life.procedures)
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
    only_if(life.is_calm and members.is_steady(life, node.site))
    bay = getattr(node, store)
    with node.held_still():
        bay.snapshot = bay.drive.snapshot()
    life.state(Layouts)[bay] = _layout(life, node)
    life.state(IndexBackups)[node] = _newest_index_backup(node)


class IndexBackups(dict):
    """The newest one at the time of each node's last snapshot."""


def _newest_index_backup(node):
    files = (path for bay in node.disks for path in bay.drive.files())
    return max((path.name for path in files if path.suffix == ".rs3gw-region"), default="")


@step
def await_index_backup(life, node):
    """Until then, the disks cannot tell that a snapshot is old: see `failing`."""
    life.wait()
    if not _newest_index_backup(node):
        return
    known = life.state(IndexBackups).get(node, "")
    if not life.wait_until(lambda: _newest_index_backup(node) > known, INDEX_BACKUP_SECONDS):
        members.forget_snapshots(node.site)


class Layouts(dict):
    """The machines and disks at the time of each snapshot. Its settings name those."""


def _has_fitting_snapshot(life, node, bay):
    return bay.snapshot and life.state(Layouts)[bay] == _layout(life, node)


def _layout(life, node):
    return life.nodes, [bay.drive for bay in node.disks]


def _lose_index(life, node, clients="idle"):
    """Other nodes have it, or else the disks have it as it was a minute ago."""
    only_if(members.is_steady(life, node.site))
    if node.site.nodes[1:]:
        life.lose_store(node.site, is_node=True)
    else:
        only_if(life.is_calm and not life.procedures and node.site.spare_disks)
        if life.installation.link == "rules" and clients == "idle":
            # No rule brings the last minute back from its copy: see `failing`.
            busy_clients.stop_all(life)
        time.sleep(INDEX_BACKUP_SECONDS)
        life.lose_store(node.site, is_node=False)
        node.site.spare_disks = 0
        life.model.doubt(since=life.model.period)
        multipart.forget_all(life)
        assert node.command("backup", "disk-key"), f"refused: {node.output}"
        (HOME / "disk.key").write_text(re.search(r"^\S{32,}$", node.output, re.MULTILINE)[0])
    members.stop_caring_for(life, node)
    node.serves = False
    life.model.doubt(since=life.model.period, spares_safe=bool(node.site.nodes[1:]))


def _start_or_do_as_told(node):
    if not node.start() and "setup --recover" in node.output:
        node.command("setup", "--recover")
    elif "or replace the node" in " ".join(node.output.split()) and node.site.nodes[1:]:
        node.lose_system()
    elif "cluster-secret take" in node.output:
        members.copy_cluster_secret(node.site.admin, node)
    if node.site.nodes[1:]:
        return members.join(node)
    return _serve_and_confirm(node)


def _serve_and_confirm(node):
    if node.start():
        confirm(None, node)
    return members.serve(node)


@early_step
def roll_back(life, node, store):
    bay = getattr(node, store)
    only_if(_has_fitting_snapshot(life, node, bay))
    _lose_index(life, node)
    bay.drive.roll_back_to(bay.snapshot)
    node.start()
    life.procedures[node] = lambda: _start_or_do_as_told(node)


@early_step
def lose_database(life, node, clients="idle"):
    _lose_index(life, node, clients)
    if node.database is node.system:
        for path in node.system.path.glob("*/rs3gw.sqlite3*"):
            path.unlink()
    else:
        node.database.replace_drive()
    node.start()
    life.procedures[node] = lambda: _start_or_do_as_told(node)


@early_step
def recover_on_new_machine(life, node):
    only_if(not node.site.nodes[1:])
    _lose_index(life, node)
    node.lose_system()

    def recover():
        if not (node.system.path / "rs3gw.env").exists():
            node.set_up("--recover", "--key-file", HOME / "disk.key")
        return _serve_and_confirm(node)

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
    changes = ["put 1 plain d large", "put 1 sealed a same", "await_index_backup east-1"]
    return [f"snapshot_store {store}", *changes, f"store_is {store} old", *days]


@episode(_keeps_index_elsewhere, weight=3)
def a_database_is_lost(lot):
    return [f"lose_database {lot.node()}", "wait 3", "go_on"]


@episode(is_lone_and_protected, weight=3)
def a_lone_machine_is_lost(lot):
    return [f"recover_on_new_machine {lot.node()}", "go_on"]
