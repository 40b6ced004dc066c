"""When copies on several nodes become pieces, one node codes them and one reads them back."""

import os
from collections import Counter
from pathlib import Path

from rs3gw.storage.core import erasure_code
from tests.simulation.regions.body_life.client_writes import Write, wait_until_final
from tests.simulation.regions.body_life.file_watch import watched_files
from tests.simulation.regions.body_life.storage_nodes import StorageNode


def test_one_node_codes_and_each_piece_is_written_and_read_once(region_with_disks, monkeypatch):
    region = region_with_disks(2, 2, 2)
    write = Write(region, "streamed").send().publish()
    region.wait_for(lambda: len(write.files()) == 2)
    region.wait(2)
    encode, pread = erasure_code.encode_checked, os.pread
    coded_bytes, reads = Counter(), []

    def encode_and_count(k, stripe, numbers):
        coded_bytes[StorageNode.running.name] += len(stripe)
        return encode(k, stripe, numbers)

    def pread_and_count(descriptor, *rest):
        data = pread(descriptor, *rest)
        reads.append((Path(f"/proc/self/fd/{descriptor}").readlink(), len(data)))
        return data

    monkeypatch.setattr(erasure_code, "encode_checked", encode_and_count)
    monkeypatch.setattr(os, "pread", pread_and_count)
    with watched_files() as touches:
        region.protect(disks=2)
        wait_until_final(region, [write])
        region.wait(3)
    assert list(coded_bytes.values()) == [len(write.data)]
    # A further copy may protect the body until it is coded.
    assert {path for action, path in touches if action == "name" and ".4." in path} == {
        str(piece) for piece in write.files()
    }
    for piece in write.files():
        read_bytes = sum(size_bytes for path, size_bytes in reads if path == piece)
        assert round(read_bytes / piece.stat().st_size, 1) == 1, piece.name
    with region.without(*region.disks[:2]):
        region.require_readable()
