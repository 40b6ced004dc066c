"""Which node gets which copy or piece."""

from rs3gw.bodies.core import file_sets
from rs3gw.bodies.core.file_sets import StandIns, as_held
from rs3gw.storage.core.pieces import WHOLE, Piece

P0, P1, P2, P3 = (Piece(2, number) for number in range(4))


def test_zone_gets_a_second_copy_only_when_each_has_one():
    zones = {"a": "1", "b": "1", "c": "2"}
    assert file_sets.spread_over_zones("abc", zones, 2) == ["a", "c"]
    assert file_sets.spread_over_zones("abc", zones, 5) == ["a", "c", "b"]


def test_further_copies_go_to_the_nodes_with_further_disks():
    files = file_sets.copies_on("ab", 3, {"a": 1, "b": 2}.get, {})
    assert files == {"a": [WHOLE], "b": [WHOLE, Piece(1, 1)]}


def test_node_keeps_the_piece_that_it_has_whatever_its_number():
    held = as_held({"a": [P2], "c": [P0]})
    files = file_sets.pieces_on("abc", 2, held)
    assert file_sets.missing_from(files, held) == {"b": [P1]}


def test_two_pieces_on_one_disk_are_not_held():
    assert file_sets.are_held({"a": [P0, P1]}, {"a": ((P0,), (P1,))})
    assert not file_sets.are_held({"a": [P0, P1]}, {"a": ((P0, P1),)})


def test_worst_case_loses_the_nodes_with_most_pieces_first():
    assert file_sets.domains_to_lose({"a": [P0, P1], "b": [P2], "c": [P3]}) == 2
    assert file_sets.domains_to_lose({"a": [P0, P1, P2], "b": [P3]}) == 1


def test_stand_in_keeps_the_protection_against_a_node_and_a_zone():
    files, zones = {"a": [P0], "b": [P1], "c": [P2]}, dict(zip("abcde", "xyzxz", strict=True))

    def planned(candidates):
        return StandIns(candidates, zones, 2).planned(files, {}, lambda node: 2 * (node != "c"))

    assert planned("abde") == {"a": [P0], "b": [P1], "e": [P2]}
    assert planned("abd") is None
