"""What a write waits for on a lone node with protection."""

import pytest


def lone_node(region_with_disks, disks, may_fail):
    region = region_with_disks(disks)
    region.protect(disks=may_fail)
    region.wait()
    return region


def disks_with(region, key):
    return {path.parents[3] for path in region.files(key)}


@pytest.mark.parametrize(
    ("unnoticed", "large", "small"), [(0, {2: 4}, {1: 3}), (2, {1: 2}, {1: 2})], ids=["0", "2"]
)
def test_answered_write_survives_a_further_disk(region_with_disks, unnoticed, large, small):
    region = lone_node(region_with_disks, 4, 2)
    region.pull(*region.disks[:unnoticed])
    region.put_some()
    for key, form in zip(region.objects, [large, small] * 3, strict=True):
        # The write that finds the disks dead has stored some pieces by then.
        assert region.form(key).items() >= form.items()
        assert len(disks_with(region, key)) == sum(form.values())
    region.pull(region.disks[0])
    region.require_readable()


@pytest.mark.parametrize(("disks", "may_fail", "is_stored"), [(4, 2, False), (2, 1, True)])
def test_last_disk_takes_writes_only_if_the_others_may_fail(
    region_with_disks, disks, may_fail, is_stored
):
    region = lone_node(region_with_disks, disks, may_fail)
    region.pull(*region.disks[1:])
    assert (region.s3("PUT", "key", body="x" * 20_000).status == 200) == is_stored
    assert region.s3("GET", "key").status == (200 if is_stored else 404)


def test_same_bytes_again_take_no_copy_from_a_disk(region_with_disks):
    region = lone_node(region_with_disks, 4, 2)
    key = region.put(20_000)
    region.wait_for_forms(large={}, small={1: 3})
    before = disks_with(region, key)
    for _ in range(8):
        assert region.s3("PUT", key, body=region.objects[key].decode()).status == 200
        assert disks_with(region, key) >= before
    region.wait_for_forms(large={}, small={1: 3})
