"""Rules of several regions together."""

from replication.regions.sync_status.core.rule_loops import (
    Edge,
    Place,
    transforming_loop_problem,
    warnings,
)

A, B, C = (Place(region, "photos") for region in ("a", "b", "c"))


def rule(source, target, **fields):
    return Edge(source=source, target=target, **fields)


def mesh(*places):
    return [rule(s, t) for s in places for t in places if s != t]


def test_full_mesh_and_one_way_copy_raise_no_warnings():
    assert warnings(mesh(A, B)) == []
    assert warnings(mesh(A, B, C)) == []
    assert warnings([rule(A, B)]) == []


def test_hub_reaches_all_regions_only_with_forwarding():
    spokes = [rule(A, B), rule(C, B)]
    back = [rule(B, A), rule(B, C)]
    assert any("does not reach photos in c" in text for text in warnings(spokes + back))
    forwarding = [rule(B, A, forwards=True), rule(B, C, forwards=True)]
    assert warnings(spokes + forwarding) == []


def test_topology_warns_of_missing_reverse_rule_in_mesh():
    edges = [edge for edge in mesh(A, B, C) if (edge.source, edge.target) != (B, A)]
    (text,) = [text for text in warnings(edges) if "are not copied back" in text]
    assert text.startswith("photos in a is copied to photos in b")


def test_body_transform_in_replication_cycle_is_flagged():
    changing = rule(A, B, changes_bodies=True)
    assert transforming_loop_problem(changing, []) == ""
    assert "both directions" in transforming_loop_problem(changing, [rule(B, A)])
    assert "both directions" in transforming_loop_problem(rule(B, A), [changing])
    assert any("both directions" in text for text in warnings([changing, rule(B, A)]))
