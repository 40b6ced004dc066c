"""A mirror that the first release with mirrors has set up."""

from tests.helpers.nodes.cluster import MANAGE
from tests.helpers.nodes.machines import SERVE, new_regions, wait_for_level
from tests.helpers.nodes.mirrored_machines import (
    SECONDS,
    contents,
    invite,
    set_up,
    wait_until_copied,
    wait_until_equal,
    write_objects,
)
from tests.helpers.nodes.released_code import FORMAT_3, code_of


def test_stopped_mirror_of_1901a5e7_is_upgraded_and_then_survives_a_rebuild(tmp_path):
    with new_regions(manage=code_of(FORMAT_3, tmp_path)) as machines:
        east, west = machines.values()
        key = set_up(east, west)
        west.kill()
        write_objects(east.s3(key), "unsent")
        east.kill()
        for machine in (west, east):
            machine.install(MANAGE)
            machine.start(SERVE)
            machine.wait_until_ready()
        write_objects(east.s3(key), "upgraded")
        wait_until_equal([east, west], key)
        for machine in (east, west):
            wait_for_level(machine, "ok", SECONDS)
        wanted = contents(east.s3(key))
        east.rebuild()
        invite(west, east)
        wait_until_copied(west, east, key)
        east.shell("rs3gw failover promote us-east-1 --yes")
        assert contents(east.s3(key)) == wanted == contents(west.s3(key))
