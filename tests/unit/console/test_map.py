"""The geometry of the replication map and of sparklines."""

import itertools
import re

import pytest

from rs3gw.console.core.charts import SPARK_HEIGHT, SPARK_WIDTH, sparkline
from rs3gw.console.core.map_drawing import DOTS_MAX, Place, Route, draw_matrix, draw_ring


def places(count):
    return [Place(name=f"region-{n}", is_here=n == 0) for n in range(count)]


def routes(count, tone="ok"):
    return [
        Route(source=f"region-{a}", target=f"region-{b}", tone=tone, text="1.2 s", title="")
        for a, b in itertools.permutations(range(count), 2)
    ]


def overlap(one, other):
    return (
        abs(one.x - other.x) < (one.width + other.width) / 2
        and abs(one.y - other.y) < (one.height + other.height) / 2
    )


@pytest.mark.parametrize("is_tall", [False, True])
@pytest.mark.parametrize("count", range(1, 9))
def test_topology_map_boxes_fit_without_overlapping(count, is_tall):
    drawn = draw_ring(places(count), routes(count), is_tall=is_tall)
    assert len(drawn.boxes) == count
    assert len(drawn.lines) == count * (count - 1)
    for box in drawn.boxes:
        assert box.left >= 0 and box.left + box.width <= drawn.width
        assert box.top >= 0 and box.top + box.height <= drawn.height
    assert not any(overlap(*pair) for pair in itertools.combinations(drawn.boxes, 2))


def test_topology_map_draws_separate_line_and_label_per_direction():
    there, back = draw_ring(places(2), routes(2), is_tall=False).lines
    assert there.path != back.path
    assert abs(there.label_y - back.label_y) > 22 or abs(there.label_x - back.label_x) > 50


def test_crowded_map_labels_only_unhealthy_links():
    late = Route(source="region-0", target="region-1", tone="warn", text="50 s", title="")
    lines = draw_ring(places(5), [*routes(5)[1:], late], is_tall=False).lines
    assert [line.route for line in lines if line.label_width] == [late]


def test_many_nodes_are_summarized_and_long_name_is_truncated():
    dots = ("ok",) * DOTS_MAX + ("bad",)
    (box,) = draw_ring([Place(name="n" * 60, dots=dots)], [], is_tall=False).boxes
    assert (box.count, box.dots) == ("6/7 nodes up", ())
    assert len(box.short_name) == 18


def test_truncated_link_matrix_keeps_unhealthy_links():
    many = places(60)
    found = [
        Route(source="region-0", target=f"region-{n}", tone="ok", text="", title="")
        for n in range(1, 59)
    ]
    bad = Route(source="region-0", target="region-59", tone="bad", text="", title="")
    drawn = draw_matrix(many, [*found, bad])
    ((source, cells),) = drawn.rows
    assert source == "region-0"
    assert bad in cells
    assert len(cells) + drawn.left_out == 59


def test_sparkline_stays_in_frame_and_breaks_at_missing_data():
    line = sparkline([0, 5, None, 3, 10]).line
    assert line.count("M") == 2
    points = [float(number) for number in re.findall(r"[\d.]+", line)]
    assert max(points[::2]) <= SPARK_WIDTH
    assert max(points[1::2]) <= SPARK_HEIGHT
    assert sparkline([None, None]).line == sparkline([]).line == ""
