"""An operator mistakes the disk of a namesake in another region for one of this node's."""

import hashlib
import json

from rs3gw.storage.core.disk_states import MARKER_NAME
from tests.life.feature_kit import at_rest, episode, only_if, step
from tests.life.world.drive_bays import Bay, Drive

# What the marker has besides the names; an `old` release wrote nothing.
PROOFS = {"cluster": {"cluster_id": "another"}, "lone": {"key_id": "another"}, "old": {}}


class ForeignFiles(dict):
    """The bytes of each file of the other regions, by its path."""


def _foreign_drive(life, node, kind, disk_id):
    drive = Drive(8)
    marker = {"node_id": node.node_id, "disk_id": disk_id, **PROOFS[kind]}
    (drive.root / MARKER_NAME).write_text(json.dumps(marker))
    for data in (life.rng.randbytes(20_000) for _ in range(3)):
        name = hashlib.sha256(data).hexdigest()
        path = drive.root / f"disk-{disk_id}/blobs/{name[:2]}/{name}"
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_bytes(data)
        life.state(ForeignFiles)[path] = data
    return drive


@step
def offer_foreign_disk(life, node, number, kind):
    """Add it at a new path if `number` is 0, or else mount it in place of that disk first."""
    only_if(node.serves and not node.has_last_release)
    disk_id = life.rng.randbytes(4).hex()
    drive = _foreign_drive(life, node, kind, disk_id)
    if number:
        bay = only_if(node.disks)[(number - 1) % len(node.disks)]
        only_if(bay is not node.index_drive and not {bay, node.site} & life.procedures.keys())
        life.disturb(bay, bay.mount)
        bay.mount(drive)
        life.wait(2)
    else:
        bay = Bay(node.home / f"foreign-{life.step_count}", drive)
    node.post("disks/", path=str(bay.path))
    listed = [row["id"] for row in node.rows("disks/")] if node.answers else []
    assert disk_id not in listed, f"taken: {node} has added the disk of another region"


@at_rest
def foreign_files_are_whole(life):
    for path, data in life.state(ForeignFiles).items():
        assert path.exists() and path.read_bytes() == data, f"taken: {path} of another region"


@episode(weight=2)
def a_foreign_disk_is_offered(lot):
    disk = f"{lot.node()} {lot.one(0, lot.number(6))}"
    return [f"offer_foreign_disk {disk} {lot.one(*PROOFS)}", lot.pause(), "pass_hours 3"]
