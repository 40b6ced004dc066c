"""Nodes join, leave, are replaced and removed, as in the guide's page on nodes."""

import re
from functools import partial

from tests.life.feature_kit import advice, early_step, episode, only_if, step
from tests.life.features import room, ways_in
from tests.life.model import Place
from tests.life.story import disk_sizes
from tests.life.world.computers import Computer

NODES_MAX = 5


def has_several(installation):
    return len(installation.nodes()) > 1


def new_computer(life, site, disks):
    site.last_number += 1
    site.nodes.append(Computer(life, site, site.last_number, disks))
    return site.nodes[-1]


def start_region(life, site, disks):
    node = new_computer(life, site, disks)
    site.password = ways_in.WAYS[life.installation.way](life, node)
    assert life.wait_until(lambda: serve(node)), f"start: {node.output}"
    if node.variables:
        node.node_id = node.get("cluster/status")["node_id"]
    if life.installation.link != "none":
        ways_in.enter_cluster_mode(life, site)


def build_site(life, site):
    """Give a new site the nodes and the protection of the installation."""
    first, *others = life.installation.nodes(site.name)
    start_region(life, site, first)
    for disks in others:
        ways_in.enter_cluster_mode(life, site)
        node = new_computer(life, site, disks)
        assert life.wait_until(partial(join, life, node)), f"start: {node.output}"
    if life.installation.protection:
        life.wait(bool(others))
        # What the machines cannot give is refused.
        wishes = range(life.installation.protection, 0, -1)
        any(site.admin.post("protection", disks=disks) for disks in wishes)
        life.wait()


def serve(node):
    """Start a node, and give it clients once it is ready."""
    node.serves = bool(node.start() and node.health("ready") and node.get("cluster/status"))
    return node.serves


def join(life, node):
    """Get a new or emptied machine further; return whether it serves."""
    if not node.has_settings and ways_in.joins_by_secret(life, node.site):
        ways_in.give_variables_of_a_member(life, node)
    elif not node.has_settings:
        token = node.site.admin.post("cluster/join-tokens", is_preapproved=True).get("token")
        if not (token and node.set_up(token, "--name", node.node_id)):
            return False
    if serve(node):
        _update_seeds(node.site)
    return node.serves


def _update_seeds(site):
    for node in site.nodes:
        ways_in.name_seeds(node, site.nodes)


def discard(life, node):
    """Switch a machine off for good."""
    stop_caring_for(life, node)
    node.site.nodes.remove(node)
    _update_seeds(node.site)


class Lost(list):
    """The machines that were given up while they were down."""


@early_step
def lost_machines_return(life):
    """They get their power back, and no clients."""
    only_if(life.is_calm and not life.procedures)
    machines = only_if(life.state(Lost))

    def switch_off():
        while machines:
            machines.pop().power_off()

    life.disturb(Lost, switch_off)
    for machine in machines:
        machine.start()
    life.wait(3)


def stop_caring_for(life, node):
    node.serves = False
    node.power_off()
    for subject in (node, node.system, node.database, *node.disks):
        life.procedures.pop(subject, None)
        life.accidents.pop(subject, lambda: None)()
    node.power_off()


def is_steady(life, site):
    """The guide says to change one node at a time."""
    return all(node.serves and node not in life.procedures for node in site.nodes) and (
        site not in life.procedures
    )


@step
def add_node(life, site, disks):
    only_if(len(site.nodes) < NODES_MAX and is_steady(life, site))
    # A write may need the new node.
    if life.installation.mode != "async":
        life.disturb()
    ways_in.enter_cluster_mode(life, site)
    node = new_computer(life, site, disk_sizes(disks))
    site.writes_are_safe = False
    life.begin_procedure(node, lambda: join(life, node))


@step
def leave(life, node):
    only_if(node.site.nodes[1:] and node.answers and is_steady(life, node.site))
    node.site.spare_disks = node.site.spare_nodes = 0
    path = f"cluster/nodes/{node.node_id}/leave"
    only_if(not node.post(path).is_refusal)
    node.serves = False

    def has_left():
        reply = only_if(node.start() and node.answers) and node.get(path)
        state = "cancelled" if reply.status == 404 else reply.get("state")
        if state == "done":
            # After a loss of power, it may be on its way back.
            only_if(node.site.admin.get(f"cluster/nodes/{node.node_id}").status == 404)
            discard(life, node)
        elif state == "failed" and node.post(path).is_refusal:
            node.rest("DELETE", path)
            return serve(node)
        return state == "done" or (state == "cancelled" and serve(node))

    life.procedures[node] = has_left


@step
def cancel_leave(life, node):
    only_if(node.answers and node.rest("DELETE", f"cluster/nodes/{node.node_id}/leave"))


@step
def replace_system_disk(life, node):
    only_if(node.site.nodes[1:] and is_steady(life, node.site) and not node.index_drive)
    life.lose_store(node.site, is_node=True)
    stop_caring_for(life, node)
    node.lose_system()
    life.procedures[node] = lambda: join(life, node)


@early_step
def lose_most_system_disks(life, site):
    """All nodes but one lose their data directories, and keep their disks for objects."""
    only_if(life.is_calm and not life.procedures and site.nodes[2:])
    only_if(all(node.disks and not room.body_files(node.system) for node in site.nodes))
    only_if(not any(node.index_drive for node in site.nodes[1:]))
    life.lose_store(site, is_node=True)
    life.model.doubt(since=life.model.period)
    for node in site.nodes[1:]:
        stop_caring_for(life, node)
        node.lose_system()
        life.procedures[node] = partial(join, life, node)
    life.wait(5)


@step
def lose_node(life, node, disks_go):
    site = node.site
    only_if(site.nodes[1:] and is_steady(life, site))
    life.lose_store(site, is_node=True)
    discard(life, node)
    life.state(Lost).append(node)
    heir, moved = site.nodes[0], []
    for bay in node.disks if disks_go == "elsewhere" else ():
        bay.unmount()
        moved.append(heir.add_bay(bay.drive))

    def remove():
        moved[:] = [bay for bay in moved if not heir.post("disks/", path=str(bay.path))]
        path, is_forced = f"cluster/nodes/{node.node_id}/leave", len(site.nodes) == 1
        if moved or (is_forced and life.accidents):
            return False
        reply = site.admin.post(path, is_forced=is_forced)
        return reply or reply.status == 404

    life.procedures[site] = remove


@step
def go_on(life):
    """The operator takes the next step of each open procedure, whatever else is wrong."""
    only_if(life.procedures)
    life.advance_procedures()


@step
def maintain(life, node):
    path = f"cluster/nodes/{node.node_id}/maintenance"
    only_if(node.site.admin.post(path, lasts_seconds=8 * 3600, reason="a new fan"))


@advice("node_maintenance")
def end_maintenance(life, node):
    for member in node.site.nodes:
        node.rest("DELETE", f"cluster/nodes/{member.node_id}/maintenance")


@early_step
def replace_cluster_secret(life, site):
    only_if(not ways_in.lacks_cluster_mode(site.admin))
    site.cluster_secret = ""
    only_if(site.admin.post("cluster/secret"))


@advice("node_failed")
def look_after_failed_nodes(life, node):
    remove_strangers(life, node)
    take_the_new_cluster_secret(node)


def remove_strangers(life, node):
    """Remove a node that a start without the data directory has made, under a new random name."""
    known = {one.node_id for one in (*life.nodes, *life.state(Lost))}
    for member in node.get("cluster/nodes").get("nodes", ()):
        if member["state"] == "failed" and member["node_id"] not in known:
            node.post(f"cluster/nodes/{member['node_id']}/leave")


def take_the_new_cluster_secret(node):
    only_if("cluster secret that was replaced" in str(node.get("overview").get("findings")))
    for member in node.site.serving:
        if member is not node:
            copy_cluster_secret(member, node)


def copy_cluster_secret(member, node):
    member.command("cluster-secret", "export")
    secrets = only_if(re.search(r"^[{\[].*", member.output, re.MULTILINE))[0]
    node.command("cluster-secret", "take", typed=secrets)


def forget_snapshots(site):
    for node in site.nodes:
        node.system.snapshot = node.database.snapshot = None


@advice("quarantined")
def decide_quarantine(life, node):
    """The operator knows which objects the clients want."""
    for row in node.rows("quarantine/"):
        if row["outcome"] == "open":
            place = Place(row["bucket"], row["key"], row["version_id"].removeprefix("null"))
            sizes = [one.size_bytes for one in life.model.possible(place) if one]
            decision = "accept" if row["size_bytes"] in sizes else "discard"
            node.post(f"quarantine/{row['id']}/{decision}/")


def perhaps_a_return(lot):
    return lot.one([], [], ["recover", "lost_machines_return"])


@episode(weight=3)
def a_node_joins(lot):
    return [f"add_node {lot.site()} {lot.disks(lot.one(0, 1, 2))}", lot.pause(), "go_on"]


@episode(has_several, weight=3)
def a_node_leaves(lot):
    node = lot.node()
    return [f"leave {node}", lot.one(f"cancel_leave {node}", lot.pause(), lot.pause())]


@episode(has_several, weight=3)
def a_node_is_replaced(lot):
    return [f"replace_system_disk {lot.node()}", lot.pause(), "go_on"]


@episode(lambda one: len(one.nodes()) > 2, weight=2)
def no_majority_is_left(_):
    return ["lose_most_system_disks east", "go_on"]


@episode(has_several, weight=3)
def a_node_is_lost(lot):
    loss = f"lose_node {lot.node()} {lot.one('nowhere', 'elsewhere')}"
    return [loss, "wait 5", "go_on", *perhaps_a_return(lot)]


@episode(has_several)
def a_node_is_maintained(lot):
    node = lot.node()
    return [f"maintain {node}", f"shut_down {node}", "pass_hours 1"]


@episode(has_several)
def the_secret_is_replaced(lot):
    return [f"replace_cluster_secret {lot.site()}", lot.pause()]
