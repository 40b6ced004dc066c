"""Whatever the admin shows as restorable restores, readable."""

from tests.simulation.regions.mirror_life import readings
from tests.simulation.regions.mirror_life.readings import as_owner

JOB_TICKS_MAX = 8


def readable(node, items):
    with node.entered():
        return {
            one
            for one in items
            if one.size and readings.on_version(node, "GET", one).body == one.text.encode()
        }


def shown(node, *healths):
    return [one for one in node.api("GET", "backups")["kept"] if one["health"] in healths]


def check_region_restores(life):
    """Restore each backup on an empty machine. A damaged one may lack only what it names."""
    for backup in shown(life.production, "whole", "damaged"):
        name = backup["name"]
        assert name in life.shelf.made, f"unrestorable: {name} is shown, but gone"
        node = life.rehearsal_of(name, allows_damage=backup["health"] == "damaged")
        lacking = life.shelf.made[name].items - readable(node, life.shelf.made[name].items)
        unnamed = [one for one in lacking if f"{one.bucket}/{one.key}" not in backup["lost"]]
        is_told = len(unnamed) <= backup["lost_count"] - len(backup["lost"])
        assert is_told, f"unrestorable: {unnamed} of {backup}"


def check_objects_restore(life, name, bucket):
    """Restore a bucket over its objects: each that is offered comes back, and none gets worse."""
    node = life.production
    page = node.rest("GET", f"backups/contents?backup={name}&bucket={bucket}&recursive=true")
    assert page.status_code == 200, f"unrestorable: {name} does not open: {page.text}"
    offered = {
        one["key"]: one["size_bytes"] for one in page.json()["objects"] if not one["problem"]
    }
    before = {one.key for one in readable(node, readings.read(node).latest) if one.bucket == bucket}
    order = {"bucket": bucket, "backup": name, "overwrite": True}
    job = node.rest("POST", "backups/restore-objects", order)
    for _ in range(JOB_TICKS_MAX if job.status_code == 201 else 0):
        life.wait()
        if node.api("GET", f"jobs/{job.json()['name']}/")["state"] != "running":
            break
    for key, size in offered.items():
        text = readings.Item(bucket, key, "", size).text
        is_back = as_owner(node, "GET", bucket, key).body == text.encode()
        assert is_back, f"unrestorable: {bucket}/{key} of {name}: {job.text}"
    for key in sorted(before):
        assert as_owner(node, "GET", bucket, key).status == 200, f"replaced: {bucket}/{key}"


def check_history_reads(node):
    """Call it once all keys are enabled that can be."""
    kept = {one for one in readings.read(node).items if one.bucket == "docs" and one.size}
    lost = kept - readable(node, kept)
    assert not lost, f"erased: the history in {node.region} lists {lost}"
