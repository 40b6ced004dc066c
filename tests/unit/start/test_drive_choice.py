"""The drives of `rs3gw server` decide by majority which node they belong to."""

from rs3gw.start.core.drive_choice import Drive, choose
from rs3gw.start.core.evidence import Folder, Reach


def drive(number, *, top=None, hidden=None, is_mounted=True):
    path = f"/d{number}"
    return Drive(
        Folder(path=path, device=number if is_mounted else 0, **top or {}),
        Folder(path=f"{path}/.rs3gw", **hidden or {"reach": Reach.ABSENT}),
    )


def disk(name, **more):
    return {"disk_of": name, "has_backup": True, **more}


def index(name, made_at=1.0):
    return disk(name, node=name, index_made_at=made_at)


def beside_minio(number, hidden):
    return drive(number, top={"has_minio": True}, hidden=hidden)


def test_node_on_a_mount_point_does_not_outweigh_the_drives_of_a_takeover():
    drives = [drive(1, top=index("stray", 9.0), is_mounted=False), beside_minio(2, index("real"))]
    layout = choose([*drives, beside_minio(3, disk("real"))], may_recover=True)
    assert (layout.data_dir.path, layout.strangers) == ("/d2/.rs3gw", ("/d1",))


def test_mount_point_of_the_index_drive_does_not_become_the_node():
    drives = [drive(1, top=index("stray"), is_mounted=False), drive(2, top=disk("real"))]
    assert choose(drives, may_recover=True).data_dir.path == "/d2"


def test_one_mounted_drive_outweighs_many_mount_points():
    strays = [drive(number, top=index("stray"), is_mounted=False) for number in (1, 2, 3)]
    layout = choose([*strays, drive(4, top=disk("real"))], may_recover=True)
    assert layout.data_dir.path == "/d4" and not layout.older_indexes


def test_node_that_was_made_on_top_of_a_real_drive_is_ignored():
    spoilt = drive(1, top={"node": "stray", "has_minio": True}, hidden=disk("real"))
    layout = choose([spoilt, beside_minio(2, index("real"))], may_recover=True)
    assert (layout.data_dir.path, layout.strangers) == ("/d2/.rs3gw", ())


def test_two_nodes_with_equal_drives_are_a_tie():
    drives = [drive(1, top=index("one")), drive(2, top=index("two"))]
    assert choose(drives, may_recover=True).tie == ("/d1", "/d2")


def test_more_drives_of_minio_do_not_replace_a_node_on_mounted_drives():
    of_minio = [beside_minio(number, None) for number in (2, 3)]
    assert choose([drive(1, top=index("real")), *of_minio], may_recover=True).tie == ("/d1", "/d2")
    stray = drive(1, top=index("stray"), is_mounted=False)
    assert not choose([stray, *of_minio], may_recover=True).tie


def test_disks_of_a_dead_member_do_not_outvote_the_node_that_gets_them():
    moved = [drive(number, top=disk("dead", cluster_id="ours")) for number in (2, 3)]
    layout = choose([drive(1, top=index("alive")), *moved], may_recover=True)
    assert (layout.data_dir.path, layout.tie) == ("/d1", ())


def of_region(proof, number, *, lists=(), kind=disk, **more):
    found = {"disk_id": f"id{number}", "key_id": proof, "listed_disks": frozenset(lists)}
    return drive(number, top=kind("same") | found | more)


def test_newer_index_of_a_namesake_in_another_region_is_not_chosen():
    foreign = of_region("theirs", 1, kind=index, index_made_at=9.0)
    for own in (of_region("ours", 2, kind=index), of_region("ours", 2)):
        layout = choose([foreign, own, of_region("ours", 3)], may_recover=True)
        assert (layout.data_dir.path, layout.strangers, layout.tie) == ("/d2", ("/d1",), ())


def test_disks_that_missed_a_new_key_do_not_outvote_their_index():
    own = of_region("new", 1, kind=index, lists=["id1", "id2", "id3"])
    layout = choose([own, of_region("old", 2), of_region("old", 3)], may_recover=True)
    assert (layout.data_dir.path, layout.strangers, layout.tie) == ("/d1", (), ())


def test_two_regions_tie_only_if_both_or_neither_could_start():
    own = of_region("ours", 1, kind=index)
    layout = choose([of_region("theirs", 2), own], may_recover=True)
    assert (layout.data_dir.path, layout.tie) == ("/d1", ())
    assert choose([own, of_region("theirs", 2, kind=index)], may_recover=True).tie
    plain = [of_region("theirs", number, has_backup=False) for number in (2, 3)]
    assert choose([own, *plain], may_recover=True).tie
