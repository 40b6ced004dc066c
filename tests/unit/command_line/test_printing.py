from rs3gw.command_line import printing


def test_columns_are_as_wide_as_their_widest_cell():
    rows = [{"name": "photos", "usage": {"bytes": 5}}, {"name": "a", "usage": None}]
    assert list(printing.table(rows, ["name", "usage.bytes"])) == [
        "NAME    USAGE BYTES",
        "photos  5",
        "a       -",
    ]


def test_empty_table_has_header():
    assert list(printing.table([], ["name"])) == ["NAME"]


def test_nested_fields_are_indented():
    answer = {"region": "us-east-1", "health": {"nodes": 3}, "ok": True, "notes": ["a", "b"]}
    assert list(printing.field_lines(answer)) == [
        "region  us-east-1",
        "health:",
        "  nodes  3",
        "ok      yes",
        "notes   a, b",
    ]


def test_list_of_objects_prints_as_table():
    answer = {"verdict": "ok", "checks": [{"title": "Clock", "found": "0 s behind"}]}
    assert list(printing.field_lines(answer)) == [
        "verdict  ok",
        "checks:",
        "  TITLE  FOUND",
        "  Clock  0 s behind",
    ]


def test_terminal_control_characters_from_node_are_neutralized():
    assert "\x1b" not in printing.format_cell("\x1b[2Jgone")
    assert "\n" not in printing.format_cell(["a\nb"])


def test_plan_shows_old_and_new_values():
    answer = {
        "changes": [
            {
                "action": "change",
                "section": "rules",
                "name": "photos",
                "values": {"priority": {"before": 1, "after": 2}},
            }
        ],
        "unnamed": ["rule old"],
    }
    assert list(printing.plan(answer)) == [
        "~ change photos in rules",
        "    priority: 1 -> 2",
        "Not in the file, and kept without --prune: rule old",
    ]


def test_dict_in_table_cell_is_printed_as_json():
    assert printing.format_cell({"prefix": "logs/"}) == '{"prefix": "logs/"}'
    assert printing.format_cell({}) == "-"
