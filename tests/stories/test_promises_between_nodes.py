"""The nodes of a simulated region are one store, before any task has delivered a change."""

from tests.simulation.regions.mirror_life.readings import as_owner
from tests.simulation.regions.sites import US


def test_other_node_shows_each_write_at_once(new_life):
    with new_life() as life:
        life.add_node("main")
        writer, reader = life.nodes[US]
        for text in ("before a promise", "during one"):
            assert as_owner(writer, "PUT", "logs", "new", body=text).status == 200
            assert as_owner(reader, "GET", "logs", "new").body == text.encode()
