"""Clients fill the disks, and the room of deleted objects comes back."""

from tests.life.feature_kit import advice, early_step, episode, only_if, required_step, step
from tests.life.features import busy_clients, multipart, resting
from tests.life.features.resting import DAY, HOUR
from tests.life.model import Place
from tests.life.s3_users import Buckets, balanced, delete_object, new_body, places_in, put_object
from tests.life.world.drive_bays import MIB

FILLER_BYTES, FILL_BYTES_MAX = 2 * MIB, 130 * MIB
# A standby keeps deleted objects for 14 days, and a conflict its losing write for 30.
PAUSES_SECONDS = (2 * HOUR, 31 * DAY, *[2 * HOUR, 0, 0] * 4) * 2


@early_step
def fill(life, percent):
    """Write so much of the room that the overview shows."""
    only_if(life.is_calm and not life.procedures and not life.state(Fillers))
    free_bytes = min(site.admin.get("overview")["storage"]["free_bytes"] for site in life.sites)
    only_if(free_bytes * percent / 100 < FILL_BYTES_MAX)
    for site in life.sites:
        life.end_promise(site)
    for number in range(free_bytes * percent // 100 // FILLER_BYTES):
        life.state(Fillers).append(place := Place("plain", f"filler/{number}"))
        put_object(life, balanced(life, number), place, new_body(life, "plain", FILLER_BYTES))
        if number % 4 == 3:
            life.wait()


@step
def write_until_refused(life):
    """All that is accepted must come to have its protection."""
    only_if(life.is_calm and not life.procedures and not life.state(Fillers))
    only_if(life.main.admin.get("overview")["storage"]["free_bytes"] < FILL_BYTES_MAX)
    life.disturb()
    for number in range(FILL_BYTES_MAX // FILLER_BYTES):
        life.state(Fillers).append(place := Place("plain", f"filler/{number}"))
        if not put_object(life, life.main.admin, place, new_body(life, "plain", FILLER_BYTES)):
            return


class Fillers(list):
    pass


@step
def delete_fillers(life):
    for place in only_if(life.state(Fillers)):
        delete_object(life, life.main.admin, place)


@advice("disk_used", "region_full")
def free_room(life, node):
    """Not before all is protected: the deletes would hide that it is not."""
    status = node.get("protection")
    only_if(status.get("degraded_bodies", None) == status.get("new_bodies", None) == 0)
    delete_fillers(life)
    life.state(Fillers).clear()


@advice("unknown_files")
def delete_unknown_files(life, node):
    if not life.procedures and (files := node.get("unknown-files").get("files")):
        node.post("unknown-files/delete", files=files)


@episode(lambda one: one.is_protected and one.link == "none" and len(one.nodes()) < 3, weight=8)
def a_well_filled_site_grows(lot):
    growth = lot.one(
        *["add_node east 32"] * 3, f"add_node east {lot.disks(2)}", "add_disk east-1 32"
    )
    return ["fill 60", growth, "recover", "put 1 plain a huge", "delete_fillers"]


@episode(lambda one: one.is_protected and one.link == "none" and len(one.nodes()) == 1, weight=4)
def a_burst_fills_the_disks(_lot):
    return ["write_until_refused", "recover", "delete_fillers"]


@required_step
def delete_everything(life):
    if not life.is_calm or life.procedures:
        resting.recover(life)
    busy_clients.stop_all(life)
    life.run_hooks("end")
    node = life.main.admin
    for bucket in life.state(Buckets).owners:
        for site in life.sites:
            multipart.abort_all(life, site.admin, bucket)
        for place in places_in(life, node, bucket):
            reply = delete_object(life, node, place)
            assert reply, f"undeletable: {place}: {reply}"
    life.disturb()
    life.wait()
    resting.insist(life, lambda: _room_still_taken(life), PAUSES_SECONDS)
    resting.recover(life)
    resting.await_quiet(life)


def body_files(bay):
    return [one for one in bay.drive.files() if len(one.name) >= 64 and "index" not in str(one)]


def _room_still_taken(life):
    findings = resting.follow_advice(life)
    for node in life.nodes:
        # The overview does not warn of those of interrupted writes, and a scrub may find more.
        delete_unknown_files(life, node)
    for node in life.nodes:
        for bay in (node.system, *node.disks):
            files = body_files(bay)
            if not life.world.takes_turns:
                # A damaged file is kept for 30 days, which no setting shortens.
                files = [one for one in files if one.parent.name != "quarantine"]
            if files:
                name = bay.path / files[0].relative_to(bay.drive.root)
                return f"room: {len(files)} files stay, such as {name}; {findings[:2]}"
    return ""
