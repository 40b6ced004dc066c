"""Code for other releases names its level, and goes when no neighbour can have that level."""

import ast
import re

from rs3gw.common.releases import CURRENT, OLDEST_NEIGHBOUR, Level
from rs3gw.version import VERSION
from tests.helpers.source_files import ROOT, name_of, sources

# These compare the tables with whichever release has made them.
SPEAK_OF_ANY_RELEASE = {
    "rs3gw/start/migrating.py",
    "rs3gw/start/core/evidence.py",
}
UNNAMED_RELEASE = re.compile(r"(?i)\b(earlier|older|old|former|previous)[\s#]+releases?\b")


def outlived(text):
    """Return the lines that serve a level below the window, or ask for one that all nodes have."""
    tree = ast.parse(text)
    calls = [node for node in ast.walk(tree) if isinstance(node, ast.Call)]
    served = [call.args[0] for call in calls if ast.unparse(call.func).endswith("fallback_for")]
    named = [
        node
        for node in ast.walk(tree)
        if isinstance(node, ast.Attribute) and node.attr in Level.__members__
    ]
    return sorted(
        node.lineno for node in named if Level[node.attr] < OLDEST_NEIGHBOUR + (node not in served)
    )


def test_no_fallback_or_question_for_a_level_outlives_the_window():
    found = [
        f"{name_of(path)}:{line}"
        for path in sources
        if "Level." in (text := path.read_text())
        for line in outlived(text)
    ]
    assert found == []


def test_outlived_code_is_recognised():
    too_old, oldest = Level(OLDEST_NEIGHBOUR - 1).name, OLDEST_NEIGHBOUR.name
    lines = [
        f"fallback_for(Level.{too_old})",
        f"fallback_for(Level.{oldest})",
        f"nodes_below(Level.{oldest})",
        f"nodes_below(Level.{CURRENT.name})",
    ]
    assert outlived("\n".join(lines)) == [1, 3]


def test_code_says_which_release_it_means():
    vague = {name_of(path) for path in sources if UNNAMED_RELEASE.search(path.read_text())}
    assert vague - SPEAK_OF_ANY_RELEASE == set()


def test_each_level_is_a_part_of_the_changelog():
    headings = re.findall(r"^## (.*) - ", (ROOT / "CHANGELOG.md").read_text(), re.MULTILINE)
    assert [one.strip("[]") for one in headings] == [one.release for one in reversed(Level)]
    assert CURRENT.release == VERSION
