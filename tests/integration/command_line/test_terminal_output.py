"""Every command is on the help page under one name, and fits a terminal."""

import re
from types import SimpleNamespace

import pytest
from drf_spectacular.generators import SchemaGenerator

from rs3gw.command_line import catalog, routing
from rs3gw.command_line.commands import PROCEDURES
from rs3gw.command_line.node_owned.node_choice import NODES
from rs3gw.command_line.node_routes import is_node_owned
from rs3gw.command_line.operations import OPERATIONS
from rs3gw.command_line.outcomes.outcome_table import OUTCOMES
from rs3gw.common import terminal
from tests.helpers.command_lines import (
    described,
    listed_commands,
    management_commands,
    run,
    too_wide,
)

COMMANDS = dict(listed_commands())
# They run before Django.
WITHOUT_DJANGO = {"setup", "server", "version"}
# These send more than a GET, or are functions, but their answer is a report or a document.
REPORTS = {
    *("regions test", "imports plan-minio", "rules preview", "outage", "drill", "config plan"),
    *("api", "routes", "completion", "login", "config export", "disks lost", "protection list"),
    *("audit list", "audit check", "audit export", "jobs", "jobs show", "conflicts"),
    *("conflicts list", "buckets find", "buckets space", "rehearsal status", "rehearsal check"),
    *("backup status", "backup contents", "backup find"),
}
LONG_TEXT = "a text that goes on and on " * 6 + "\x1b[2J"
VALUES = {"integer": 123_456_789, "number": 1234.56789, "boolean": True, "object": {}}


def test_help_page_shows_the_everyday_commands_and_how_to_see_the_rest():
    status, page = run("--help")
    assert (status, too_wide(page)) == (0, [])
    listed = set(re.findall(r"^  ([a-z][\w-]*) ", page, re.MULTILINE))
    assert {"regions", "rules"} <= listed <= COMMANDS.keys()
    assert len(listed) <= 16
    assert "rs3gw help --all" in page


@pytest.mark.parametrize("line", ["help --all", "--help --all"])
def test_full_help_page_lists_every_command_and_no_other(line):
    status, page = run(line)
    assert (status, too_wide(page)) == (0, [])
    listed = re.findall(r"^  ([a-z][\w-]*) ", page, re.MULTILINE)
    assert sorted(listed) == sorted(name for name in COMMANDS if " " not in name)


def test_every_management_command_has_a_listed_name():
    reached = {routing.management_words(name.split())[0] for name in catalog.ON_MACHINE}
    reached |= catalog.FORMER_NAMES.keys() - catalog.MANAGEMENT_NAMES
    # `reader` is internal, and `confirmation` never was a management command.
    assert reached ^ set(management_commands()) <= {"confirmation", *WITHOUT_DJANGO}
    assert set(catalog.FORMER_NAMES.values()) <= COMMANDS.keys()


def test_help_of_every_command_fits_and_omits_djangos_options():
    for name in COMMANDS.keys() - WITHOUT_DJANGO:
        status, text = run(f"{name} --help")
        assert (status, too_wide(text)) == (0, []), name
        assert "--pythonpath" not in text, name


def test_command_that_needs_the_machine_says_so_with_url():
    for name in catalog.ON_MACHINE:
        status, text = run(f"--url http://127.0.0.1:9 {name} file --replace")
        assert status == 2
        assert f"`rs3gw {name}` works only on the node's own machine" in text


def test_every_command_that_changes_something_declares_its_sentence():
    changing = {one.command for one in OPERATIONS if one.method != "GET"}
    changing |= {one.command for one in PROCEDURES if one.command in COMMANDS}
    assert changing - REPORTS == OUTCOMES.keys()


def example(schema, part, name=""):
    """Return a value with every field of a schema, and with long texts."""
    if "$ref" in part:
        return example(schema, schema["components"]["schemas"][part["$ref"].rpartition("/")[2]])
    if choices := part.get("allOf") or part.get("oneOf"):
        return example(schema, choices[0], name)
    if name in ("next", "policy", "filter"):
        return {"next": None, "policy": "{}", "filter": {"prefix": "logs/"}}[name]
    if "properties" in part:
        return {name: example(schema, one, name) for name, one in part["properties"].items()}
    if "items" in part:
        return [example(schema, part["items"])] * 2
    if part.get("format") == "date-time":
        return "2026-01-02T03:04:05.678901Z"
    return part["enum"][0] if "enum" in part else VALUES.get(part.get("type"), LONG_TEXT)


@pytest.fixture(scope="module")
def schema():
    return SchemaGenerator().get_schema(request=None, public=True)


def test_commands_know_the_routes_that_take_a_node(schema):
    takes_node = {
        path
        for path, methods in schema["paths"].items()
        for one in methods.values()
        for parameter in one.get("parameters", ())
        if parameter.get("description", "").startswith("The node that answers")
    }
    assert {path for path in schema["paths"] if is_node_owned("GET", path)} == takes_node


@pytest.mark.parametrize("operation", OPERATIONS, ids=lambda operation: operation.command)
def test_full_response_is_printed_for_people_within_100_columns(schema, operation):
    _, answer = min(described(schema, operation)["responses"].items())
    content = answer.get("content", {}).get("application/json")
    response = content and example(schema, content["schema"])
    is_about_nodes = operation.path == NODES

    def send(method, path, **_):
        return response if path != NODES or is_about_nodes else {"nodes": []}

    node = SimpleNamespace(send=send)
    arguments = " {}" * len([*operation.in_path(), *operation.needs.split()])

    status, text = run(operation.command + arguments, api=lambda _: node)

    assert (status, too_wide(text)) == (0, [])
    assert text.strip()
    if operation.command in OUTCOMES:
        assert "\nNext: " in text and not re.search(r"{\w+}", text)
    assert not re.search(r'\x1b|_bytes|_seconds|T03:04|1234\.56789|\{"', text)


@pytest.mark.parametrize(
    "copied", ["rs3gw setup " + "x" * 200 + " --systemd", "rs3gw-pair-" + "x" * 200]
)
def test_commands_and_tokens_are_never_broken(copied):
    assert terminal.wrap(f"Take this: {copied}") == f"Take this:\n{copied}"


def test_pause_with_an_end_is_described_in_words():
    pause = {"author": "olga", "since": None, "until": "2027-01-08T18:00:00+00:00", "reason": ""}
    facts = {"name": "west", "until": "18:00", "pause": pause}
    text = " ".join(OUTCOMES["regions pause"](facts).lines(facts))
    assert "author olga" in text and "until 2027-01-08 18:00 UTC" in text


def test_column_that_does_not_fit_goes_below_its_row():
    rows = [("a", "x " * 60, "", "ok"), ("b", "", "", "bad")]
    assert list(terminal.table(("NAME", "PROBLEM", "EMPTY", "STATE"), rows)) == [
        "NAME  STATE",
        "a     ok",
        "    Problem:" + " x" * 60,
        "b     bad",
    ]
