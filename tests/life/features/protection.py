"""No status is better than the truth: if it says that two disks may fail, two are taken."""

import random
import time
from contextlib import suppress
from functools import partial
from hashlib import sha256

from tests.life import s3_users
from tests.life.feature_kit import (
    NotNow,
    advice,
    at_rest,
    early_step,
    episode,
    only_if,
    step,
    until_rest,
)
from tests.life.features import busy_clients, disks, members, outages, resting
from tests.life.s3_users import SIZES

# Every node has heard of a failure by then.
NEWS_SECONDS = 50


@step
def protect(life, site, disk_count, form):
    life.end_promise(site)
    order = {"disks": disk_count, "copies_only": form == "copies", "allow_lowering": True}
    only_if(site.admin.post("protection", **order))
    life.state(ChoicesOfNoProtection).update([] if disk_count else [site.name])


class ChoicesOfNoProtection(set):
    """The sites where the operator has ever chosen it; a restore may bring that back."""


@step
def test_claim(life, site):
    """Take as many disks as may fail, and read what was stored at the last rest."""
    only_if(site is life.main and not life.procedures and site.serving == site.nodes)
    bays = [bay for node in site.nodes for bay in node.disks]
    only_if(life.accidents.keys() <= set(bays))
    busy_clients.stop_all(life)
    if not life.is_calm:
        time.sleep(NEWS_SECONDS)
    guide = (node := life.rng.choice(site.nodes)).get("protection")["guide"]
    only_if(guide["disks_may_fail"] is not None and not guide["unreadable_objects"])
    spared = {*life.accidents, *(node.index_drive for node in site.nodes)}
    working = [bay for bay in bays if bay not in spared]
    taken = _most_needed(life, working, guide["disks_may_fail"])
    # The other site must not help.
    outages.cut_off(life, site)
    for bay in taken:
        disks.befall(life, bay, "away", [])
    _require_readable(life, node, f"without {taken}, but it said: {guide['headline']}")
    for subject in (*taken, "line"):
        life.accidents.pop(subject)()


def _most_needed(life, bays, count):
    """Choose all disks of a small object if that many have it, or else those of a large one."""
    model, bays = life.model, life.rng.sample(bays, len(bays))
    bodies = [model.possible(place)[0] for place in model.places if model.is_settled(place)]
    held = {bay: {path.name[:64] for path in bay.drive.files()} for bay in bays}
    choices = []
    for body in filter(None, bodies):
        name = sha256(body.data).hexdigest()
        holders = [bay for bay in bays if name in held[bay]]
        if holders and (body.size_bytes >= SIZES["large"] or len(holders) <= count):
            choices.append(holders)
    return list(dict.fromkeys([*min(choices, key=len, default=()), *bays]))[:count]


@early_step
def test_node_claim(life, seed):
    """Switch off as many nodes as may fail."""
    site = life.main
    only_if(life.is_calm and not life.procedures and site.spare_nodes)
    busy_clients.stop_all(life)
    reader, *others = random.Random(seed).sample(site.nodes, len(site.nodes))
    outages.cut_off(life, site)
    for node in (taken := others[: site.spare_nodes]):
        node.power_off()
    _require_readable(life, reader, f"without {taken}")
    outages.mend_line(life)


@early_step
def await_rebuild(life, node):
    """A node stays down. If the others can protect everything without it, they do, and show it."""
    site = node.site
    only_if(life.is_calm and not life.procedures and site.spare_nodes and site.nodes[2:])
    wanted = site.admin.get("protection")["wanted"]
    only_if(wanted["copies_only"] and wanted["disks"] == wanted["nodes"] == 1)
    outages.lose_power(life, node)
    life.wait(5)
    resting.pass_hours(life, 1)

    def lacking():
        if (status := site.admin.get("protection"))["degraded_bodies"] != 0:
            return f"not rebuilt: {status['headline']}. {status['detail']}"
        silent = [one for one in site.serving if not one.rows("cluster/healing/jobs/?kind=rebuild")]
        return f"no job: {silent} show no rebuild" if silent else ""

    resting.insist(life, lacking)


@advice("placement_broken")
def add_the_missing_disk(life, node):
    only_if(not life.procedures)
    wanted = only_if(node.get("protection"))["wanted"]
    has_fewest = node is min(node.site.nodes, key=lambda one: len(one.disks))
    if (wanted["shortfall"] and has_fewest) or f" to {node.node_id}" in wanted["held_back"]:
        disks.add_disk(life, node, 128)


def _require_readable(life, node, circumstances):
    def is_readable(place):
        found = s3_users.read_object(life, node, place)
        return found in life.model.possible(place) or s3_users.is_refused_for_its_key(life, found)

    for place in filter(life.model.is_settled, life.model.places):
        was_read = life.wait_until(partial(is_readable, place), NEWS_SECONDS)
        assert was_read, f"too good: {node} cannot read {place} {circumstances}"


@until_rest
def all_work_ends(life):
    for node in life.nodes:
        status = node.get("protection")
        # The first accidents are to meet objects that are still being coded.
        for kind in ("degraded", "new", *["uncoded"] * bool(life.model.period)):
            if (count := status.get(f"{kind}_bodies", None)) != 0:
                yield f"unprotected: {node} has {count} {kind} bodies"
        for job in node.rows("cluster/healing/jobs/"):
            if job["state"] in ("queued", "running") and "regular" not in job["reason"]:
                life.state(BusyNodes).add(node)
                yield f"busy: {node} has {job}"
        # The counts follow a scrub by some seconds.
        if node in life.state(BusyNodes):
            life.state(BusyNodes).remove(node)
            yield f"busy: a job of {node} has just ended"


@until_rest
def several_drives_survive_one(life):
    """Nobody has to ask for it. Only a lack of room excuses a site, if the overview names it."""
    for site in life.sites:
        if site.name in life.state(ChoicesOfNoProtection) or not site.serving:
            continue
        status = site.admin.get("protection")
        if not status or status["may_fail"]["disks"] != 0 or status["wanted"]["held_back"]:
            continue
        in_use = ([one["use"] for one in node.rows("disks/")] for node in site.serving)
        if any(uses.count("in_use") > 1 for uses in in_use):
            findings = site.admin.get("overview").get("findings")
            said = "".join(one["detail"] for one in findings if one["id"] == "disks_unprotected")
            if "room" not in said:
                yield f"unprotected: {site} has a node with several drives, and none may fail"


class BusyNodes(set):
    pass


class TestedPeriods(set):
    pass


@until_rest
def a_finished_repair_is_tested(life):
    tested, has_disks = life.state(TestedPeriods), any(node.disks for node in life.main.nodes)
    if life.main.has_lost_a_store and has_disks and life.model.period not in tested:
        tested.add(life.model.period)
        with suppress(NotNow):
            test_claim(life, life.main)
            yield "busy: the disks have just come back from a test"


@at_rest
def note_promises(life):
    for site in life.sites:
        status, is_alone = site.admin.get("protection"), len(site.nodes) == 1
        durability = site.admin.get("cluster/status")["durability"]
        site.spare_disks, site.has_lost_a_store = status["guide"]["disks_may_fail"] or 0, False
        wanted = status["wanted"]
        site.spare_nodes = 0 if is_alone or wanted["held_back"] else wanted["nodes"]
        site.writes_are_safe = is_alone or durability["nodes_without_data_loss"] > 0
        life.note(f"{site} may lose {site.spare_disks} disks or {site.spare_nodes} nodes")


@episode(disks.has_disks, weight=3)
def the_protection_changes(lot):
    form = lot.one("pieces", "pieces", "copies")
    return [f"protect {lot.site()} {lot.one(0, 1, 2, 2)} {form}", lot.pause(), "test_claim east"]


@episode(disks.has_disks, weight=2)
def a_claim_is_tested(_):
    return ["test_claim east"]


@episode(members.has_several, weight=2)
def a_claim_about_nodes_is_tested(lot):
    return [f"test_node_claim {lot.number()}"]


@episode(lambda one: len(one.nodes()) > 2 and not one.protection, weight=6)
def a_node_stays_down(lot):
    return [f"await_rebuild {lot.node('east')}"]
