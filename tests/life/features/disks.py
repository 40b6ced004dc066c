"""Disks for objects are added, drained and replaced, and everything that befalls one."""

from contextlib import suppress

from tests.life.feature_kit import episode, only_if, step
from tests.life.features import room
from tests.life.world.drive_bays import Drive

MISHAPS = ("away", "empty", "full", "read_only", "foreign")


def has_disks(installation):
    return any(installation.nodes())


def befall(life, bay, mishap, others):
    """Begin a mishap that leaves the drive's contents as they are."""

    def end():
        bay.drive.free() if mishap == "full" else bay.mount()

    only_if(bay not in life.procedures and (others or mishap != "foreign"))
    only_if(bay.snapshot or mishap != "old")
    life.disturb(bay, end)
    match mishap:
        case "away":
            bay.unmount()
        case "empty":
            bay.mount(Drive(bay.drive.size_mib))
        case "old":
            bay.mount(bay.snapshot.snapshot())
        case "full":
            bay.drive.fill()
        case "read_only":
            bay.mount(is_read_only=True)
        case "foreign":
            owner, other = others[0]
            with owner.held_still():
                bay.mount(other.drive.snapshot())


def damage(path, how):
    with suppress(FileNotFoundError), path.open("r+b") as file:
        data = file.read()
        file.seek(middle := len(data) // 2)
        if how == "flipped":
            file.write(bytes(byte ^ 1 for byte in data[middle : middle + 1]))
        elif how == "cut":
            file.truncate()
        else:
            path.unlink()


def _bay(life, node, number):
    bay = only_if(node.disks)[(number - 1) % len(node.disks)]
    only_if(node.serves and node.site not in life.procedures and bay is not node.index_drive)
    only_if(bay not in life.accidents and bay not in life.procedures)
    return bay


def row_of(node, bay):
    rows = only_if(node.answers and node.get("disks/"))["results"]
    rows = [one for one in rows if one["path"] == str(bay.path) and one["use"] != "replaced"]
    return rows[0] if rows else None


@step
def disk_is(life, node, number, mishap):
    others = [(one, bay) for one in life.nodes if one is not node for bay in one.disks]
    befall(life, _bay(life, node, number), mishap, others)


@step
def snapshot_disk(life, node, number):
    bay = _bay(life, node, number)
    with node.held_still():
        bay.snapshot = bay.drive.snapshot()


@step
def disk_returns_old(life, node, number):
    bay = _bay(life, node, number)
    only_if(bay.snapshot)
    life.lose_store(node.site, is_node=False)
    bay.unmount()
    life.wait(2)
    bay.drive.roll_back_to(bay.snapshot)
    bay.mount()


@step
def disk_dies(life, node, number):
    bay = _bay(life, node, number)
    dead = only_if(row_of(node, bay))
    life.lose_store(node.site, is_node=False)
    replace_dead_disk(life, node, bay, dead)


def replace_dead_disk(life, node, bay, dead):
    """Mount a new drive, and tell the node; `dead` is the row of the former one."""
    bay.replace_drive()

    def replace():
        row = row_of(node, bay)
        return (row and row["id"] != dead["id"]) or node.post(f"disks/{dead['id']}/replace/")

    life.procedures[bay] = replace


@step
def rot(life, node, number, how):
    """Every other file of a disk gets a `flipped` bit, is `cut` short, or is `gone`."""
    bay = _bay(life, node, number) if node.disks else node.system
    life.lose_store(node.site, is_node=False)
    for path in room.body_files(bay)[::2]:
        damage(path, how)
    # Nobody can know of it before a scrub.
    life.procedures[node, "scrub"] = lambda: (
        node not in life.nodes
        or (not life.accidents and node.post("cluster/healing/jobs/", kind="scrub"))
    )


@step
def add_disk(life, node, size_mib):
    only_if(node.serves)
    bay = node.add_bay(Drive(size_mib))
    life.begin_procedure(bay, lambda: row_of(node, bay) or node.post("disks/", path=str(bay.path)))


@step
def drain_disk(life, node, number):
    bay = _bay(life, node, number)
    life.end_promise(node.site)
    only_if(not node.post(f"disks/{only_if(row_of(node, bay))['id']}/drain/").is_refusal)

    def pull_when_drained():
        row = row_of(node, bay)
        if row and row["use"] != "drained":
            return row["use"] == "in_use"
        bay.unmount()
        node.disks.remove(bay)
        return True

    life.procedures[bay] = pull_when_drained


def _some_disk(lot):
    return f"{lot.node()} {lot.number(6)}"


@episode(has_disks, weight=5)
def disks_have_mishaps(lot):
    lines = [f"disk_is {_some_disk(lot)} {lot.one(*MISHAPS)}" for _ in range(lot.one(1, 1, 2, 4))]
    return [*lines, lot.pause(), lot.one("test_claim east", "pass_hours 2")]


@episode(has_disks, weight=3)
def a_disk_returns_with_old_contents(lot):
    disk, writes = _some_disk(lot), [f"put 1 plain {key} large" for key in "abd"]
    return [
        f"snapshot_disk {disk}",
        *writes,
        "recover",
        f"disk_returns_old {disk}",
        "test_claim east",
    ]


@episode(has_disks, weight=3)
def disks_die(lot):
    return [*(f"disk_dies {_some_disk(lot)}" for _ in range(lot.number(2))), lot.pause(), "go_on"]


@episode(weight=3)
def files_rot(lot):
    return [f"rot {_some_disk(lot)} {lot.one('flipped', 'cut', 'gone')}", lot.pause()]


@episode(weight=2)
def a_disk_is_added(lot):
    return [f"add_disk {lot.node()} {lot.disks(1)}", lot.pause()]


@episode(has_disks, weight=2)
def a_disk_is_drained(lot):
    return [f"drain_disk {_some_disk(lot)}", lot.pause(), "go_on"]
