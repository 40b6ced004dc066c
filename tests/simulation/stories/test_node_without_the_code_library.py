"""A node on which pyeclib is missing refuses to code, and protects by copies."""

import sys

import pytest

from replication.models import HealingItem
from rs3gw.start.starting import StartRefused
from rs3gw.storage.core import erasure_code
from tests.helpers import starts
from tests.helpers.command_lines import run


def test_node_keeps_copies_and_says_what_coding_needs(region_with_disks, monkeypatch):
    monkeypatch.setitem(sys.modules, "pyeclib.ec_iface", None)
    erasure_code.self_test.cache_clear(), erasure_code._driver.cache_clear()
    region = region_with_disks(4)
    [node] = region.nodes
    region.put_some(1)
    with node.entered():
        status, text = run("protection set --disks 2 --yes")
        assert status and "is not installed. Install pyeclib" in " ".join(text.split())
        assert not run("protection set --disks 2 --copies-only --yes")[0]
    region.wait_for_forms(large={1: 3}, small={1: 3})
    with node.entered():
        starts.start()

    # Another member, which has the library, may turn coding on.
    region.protect(disks=2), region.wait(4)
    with region.without(*region.disks[:2]):
        region.require_readable()
    with node.entered():
        assert "Install pyeclib" in str(list(HealingItem.objects.values()))
        with pytest.raises(StartRefused, match=r"^The library .* Install pyeclib"):
            starts.start()
