"""A node that starts beside a silent region skips numbers, which must not delay its members."""

from replication.repair import writer_ids


def test_member_shows_a_write_after_skipped_numbers_at_once(region_with_disks):
    region = region_with_disks(1, 1)
    writer, reader = region.nodes
    with writer.entered():
        writer_ids.skip_numbers_of_the_past()
    key = region.put(100, node=writer)
    listing = region.s3("GET", node=reader)
    assert listing.status == 200 and key.encode() in listing.body
