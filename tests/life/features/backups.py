"""Backups of the first site: whatever is shown as whole restores, and only the plan ends one."""

import time
from contextlib import contextmanager
from dataclasses import dataclass, field

from tests.life import s3_users
from tests.life.feature_kit import (
    advice,
    at_start,
    early_step,
    episode,
    must,
    only_if,
    option,
    step,
)
from tests.life.features import busy_clients, disks, members, outages, second_site, ways_in
from tests.life.living import Site
from tests.life.model import Place
from tests.life.world.computers import Computer
from tests.life.world.drive_bays import Bay, Drive
from tests.life.world.namespaces import HOME

BACKUPS = option("backups")
FOLDER, KEY_FILE = HOME / "backups", HOME / "backup.key"
# A backup leaves its destination a GiB.
SIZE_MIB = 2048


@dataclass
class Destination:
    """`period` is that of the newest backup that was ordered and made; None after damage."""

    bay: Bay = field(default_factory=lambda: Bay(FOLDER, Drive(SIZE_MIB)))
    period: int | None = None
    contents: dict = field(default_factory=dict)
    name: str = ""
    spares: int = 0
    known_nodes: set = field(default_factory=set)


def has_backups(installation):
    return installation.has(BACKUPS)


def _admin(life):
    only_if(has_backups(life.installation))
    return life.sites[0].admin


@at_start
def schedule(life):
    if has_backups(life.installation):
        life.state(Destination)
        KEY_FILE.write_text("the first backup key of this life")
        # With this budget, each daily backup reads all packs back.
        plan = {"monthly_read_back_bytes": 2**40, "keep": 2, "keep_months": 3}
        order = plan | {"destination": str(FOLDER), "key": KEY_FILE.read_text()}
        must(_admin(life).post("backups/schedule", **order))


def _kept(node):
    return {one["name"]: one for one in node.get("backups").get("kept")}


def _make_backup(life, node):
    before = _kept(node).keys()
    only_if(node.post("backups/now"))
    return life.wait_until(lambda: [v for n, v in _kept(node).items() if n not in before], 40)


@early_step
def back_up(life):
    destination, model = life.state(Destination), life.model
    destination.period = None
    made = _make_backup(life, _admin(life))
    if made and made[0]["health"] == "whole" and not life.sites[0].has_lost_a_store:
        destination.period, destination.name = model.period, made[0]["name"]
        destination.known_nodes = set(life.nodes)
        settled = filter(model.is_settled, model.places)
        destination.contents = {place: model.possible(place) for place in settled}


@step
def stop_backup(life):
    node = _admin(life)
    life.state(Destination).period = None
    only_if(node.post("backups/now"))
    time.sleep(life.rng.uniform(0, life.world.tick_seconds))
    only_if(node.post("backups/stop"))


@step
def change_backup_plan(life, keep):
    only_if(_admin(life).post("backups/schedule", keep=keep))


@early_step
def replace_backup_key(life):
    only_if(life.is_calm and not life.model.has_doubts)
    key = f"the backup key from step {life.step_count} of this life"
    only_if(_admin(life).post("backups/schedule", key=key))
    KEY_FILE.write_text(key)
    life.state(Destination).period = None
    members.forget_snapshots(life.sites[0])


@step
def destination_is(life, mishap):
    destination = life.state(Destination)
    others = [(node, bay) for node in life.nodes for bay in node.disks]
    disks.befall(life, destination.bay, mishap, others)


@step
def snapshot_destination(life):
    bay = life.state(Destination).bay
    with _admin(life).held_still():
        bay.snapshot = bay.drive.snapshot()


@step
def damage_destination(life, how):
    """It is `old`, or a pack gets a `flipped` bit, is `cut` short or is `gone`."""
    destination = life.state(Destination)
    # A restored region reads from it until it has fetched everything.
    only_if(not life.sites[0].has_lost_a_store)
    destination.period, drive = None, destination.bay.drive
    if how == "old":
        drive.roll_back_to(only_if(destination.bay.snapshot))
    else:
        packs = only_if([one for one in drive.files() if one.suffix == ".pack"])
        disks.damage(life.rng.choice(packs), how)


@advice("backup_failed", "backup_overdue", "backup_mended", "backup_unreachable")
def back_up_again(life, node):
    only_if(node is node.site.admin)
    node.post("backups/now")


@advice("backup_damaged")
def accept_losses(life, node):
    node.post("backups/accept-losses")


@advice("backup_of_two_instances")
def take_over(life, node):
    node.post("backups/take-over")


def _restore(node, *flags):
    node.set_up("--restore", FOLDER, "--key-file", KEY_FILE, *flags)
    assert node.has_settings, f"unrestorable: {node.output}"
    assert node.start(), f"unrestorable: {node.output}"


def _restorable(life):
    destination = life.state(Destination)
    only_if(destination.period is not None and destination.bay not in life.accidents)
    only_if(max(_heads(), default="") == destination.name)
    return destination


@contextmanager
def _spare_machine(life, *flags):
    """It reaches only the destination."""
    east, destination = life.sites[0], _restorable(life)
    destination.spares += 1
    site = Site("spare", east.region, "127.0.3", password=east.password)
    spare = Computer(life, site, destination.spares, [])
    life.world.cut(spare, [node.host for node in life.nodes])
    _restore(spare, *flags)
    try:
        yield spare
    finally:
        spare.power_off()


@step
def rehearse(life):
    with _spare_machine(life, "--rehearsal") as spare:
        for place, possible in life.state(Destination).contents.items():
            # That bucket may have had another owner then.
            if place.bucket != "again":
                found = s3_users.read_object(life, spare, place)
                is_right = found in possible or s3_users.is_refused_for_its_key(life, found)
                assert is_right, f"unrestorable: {place} is {found}, not {possible}"
        must(spare.post("rehearsal/check"))
        for path in ("confirmation", "backups/now"):
            assert not spare.post(path), f"rehearsal: it accepts {path}"


def _heads():
    return {path.name for path in FOLDER.glob("*.rs3gw-region")}


@early_step
def rehearse_without_the_flag(life):
    """The spare is confirmed, and makes backups beside those of production."""
    only_if(life.is_calm)
    busy_clients.stop_all(life)
    with _spare_machine(life) as spare:
        must(spare.post("confirmation", force=True))
        _make_backup(life, _admin(life))
        life.state(Destination).period, before = None, _heads()
        outages.lose_power(life, life.sites[0])
        for _ in range(3):
            life.world.skip(86_400)
            _make_backup(life, spare)
        assert before <= _heads(), f"taken: another instance has deleted {before - _heads()}"


@early_step
def back_up_with_wrong_clock(life, days):
    """The first backup of a month is not to expire by a clock's word."""
    only_if(life.is_calm and len(life.sites[0].nodes) == 1 and not life.model.has_doubts)
    node = _admin(life)
    month = time.strftime("%Y-%m", time.gmtime(time.time()))
    whole = [one for one in _kept(node).values() if one["health"] == "whole"]
    _, first = min(only_if([(b["made_at"], b["name"]) for b in whole if month in b["made_at"]]))
    only_if(first in _heads())
    outages.set_clock(life, node, days * 86_400)
    for _ in range(2):
        back_up(life)
    assert first in _heads(), f"released: the plan keeps {first}"


@early_step
def restore_object(life):
    place, node = Place("plain", "c"), _admin(life)
    only_if(life.is_calm and life.main is node.site)
    body = only_if(_restorable(life).contents.get(place, [None])[0])
    must(s3_users.delete_object(life, node, place))
    life.model.begin(place, body)
    must(node.post("backups/restore-objects", bucket=place.bucket, path=place.key))
    is_back = life.wait_until(lambda: s3_users.read_object(life, node, place) == body)
    assert is_back, f"unrestorable: {place}"


@step
def restore_site(life):
    site, destination = life.sites[0], _restorable(life)
    only_if(life.installation.link != "rules")
    only_if(all(members.is_steady(life, one) for one in life.sites))
    node = members.new_computer(life, site, second_site.lose_site(life, site))
    # A site that was built after the backup must be paired again, and knows no earlier delete.
    strangers = [one for one in life.sites[1:] if destination.known_nodes.isdisjoint(one.nodes)]
    if strangers or not second_site.has_mirror(life.installation):
        life.model.doubt(since=destination.period)
    _restore(node)
    life.state(Restored).append(node)
    node.node_id, destination.period = node.get("cluster/status")["node_id"], None

    def confirm():
        only_if(node.start() and (node.serves or node.post("confirmation")) and members.serve(node))
        if strangers:
            ways_in.enter_cluster_mode(life, site)
        return all(second_site.take_over_and_invite(life, one, site) for one in strangers)

    life.begin_procedure(site, confirm)


@advice("copies_missing")
def add_room_for_the_restore(life, node):
    """A site may have been restored onto disks that are too small for its backup."""
    only_if(not life.procedures and node.site.nodes == [node] and node in life.state(Restored))
    if any("there is room for only" in one["detail"] for one in node.get("overview")["findings"]):
        disks.add_disk(life, node, 128)


class Restored(list):
    """The nodes that began with a restore."""


@episode(has_backups, weight=4)
def a_backup_is_used(lot):
    return ["back_up", lot.one("rehearse", "restore_object")]


@episode(has_backups, weight=4)
def a_site_is_restored(lot):
    return ["back_up", lot.one("wait 1", "recover"), "restore_site"]


@episode(has_backups, weight=3)
def the_destination_has_a_mishap(lot):
    return [f"destination_is {lot.one(*disks.MISHAPS)}", "back_up"]


@episode(has_backups, weight=3)
def backups_are_damaged(lot):
    damage = f"damage_destination {lot.one('old', 'flipped', 'cut', 'gone')}"
    return ["snapshot_destination", "back_up", damage, "back_up", "rehearse"]


@episode(has_backups, weight=2)
def the_backup_plan_changes(lot):
    change = lot.one("replace_backup_key", "stop_backup", f"change_backup_plan {lot.number(3)}")
    return [change, "back_up", "rehearse"]


@episode(has_backups, weight=2)
def backups_are_misled(lot):
    wrong_clock = f"back_up_with_wrong_clock {lot.one(730, 730, 90, -400)}"
    return ["back_up", lot.one("rehearse_without_the_flag", wrong_clock)]
