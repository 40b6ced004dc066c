"""The page on the architecture and its picture show the real packages, layers and functions."""

import ast
import re
from xml.etree import ElementTree

import pytest

from tests.helpers.setting_names import ROOT, text_of
from tests.tools.docs import layers

PAGE = text_of("docs/internals/architecture.md")
LINKED_PATH = re.compile(r"\[`[^`]+`\]\(\.\./\.\./([^)]+)\)")
NAME_IN_FILE = re.compile(r"`(\w+)` in \[`[^`]+`\]\(\.\./\.\./([^)]+\.py)\)")


def layers_in_table(heading):
    """Return the modules that the first cell of each row links to, in the table under a heading."""
    section = PAGE.split(f"# {heading}\n")[1].split("\n#")[0]
    cells = [row.split(" | ")[0] for row in section.splitlines() if row.startswith("| [")]
    return [
        [path.removesuffix(".py").replace("/", ".") for path in LINKED_PATH.findall(cell)]
        for cell in cells
    ]


@pytest.mark.parametrize(
    ("heading", "contract", "prefix"),
    [
        ("Packages", "packages", ""),
        ("Inside `replication`", "replication", "replication."),
        ("Inside `replication/log`", "log", "replication.log."),
    ],
)
def test_tables_have_the_layers_that_the_linter_enforces(heading, contract, prefix):
    enforced = [[prefix + name for name in layer] for layer in layers.layers_of(contract)]
    assert layers_in_table(heading) == enforced


def test_every_package_has_a_layer():
    layered = {name for layer in layers.layers_of("packages") for name in layer}
    # The two folders of `conditions` lie in different layers.
    folders = [*ROOT.glob("rs3gw/*/__init__.py"), *ROOT.glob("rs3gw/conditions/*/__init__.py")]
    packages = {".".join(path.parent.relative_to(ROOT).parts) for path in folders}
    assert packages - layered == {"rs3gw.conditions"}


def test_picture_has_a_row_for_each_layer_in_their_order():
    picture = ElementTree.fromstring(text_of("docs/internals/layers.svg"))
    rows = []
    for shape in picture:
        if shape.get("class") in ("box", "part"):
            top = int(shape.get("y"))
        elif shape.get("class") == "package":
            rows.append((top, shape.text))
    tops = sorted({top for top, _ in rows})
    drawn = [[name for top, name in rows if top == wanted] for wanted in tops]
    assert drawn == layers.layers_of("packages"), "draw it with: make docs"


def test_headings_and_captions_of_the_picture_belong_to_real_packages():
    enforced = layers.layers_of("packages")
    assert set(layers.HEADINGS) <= {layer[0] for layer in enforced}
    assert set(layers.CAPTIONS) <= {name for layer in enforced for name in layer}


def test_linked_files_and_folders_exist():
    paths = LINKED_PATH.findall(PAGE)
    assert len(paths) > 50
    assert [path for path in paths if not (ROOT / path).exists()] == []


def defined_names(path):
    tree = ast.parse(text_of(path))
    return {node.name for node in tree.body if isinstance(node, ast.FunctionDef | ast.ClassDef)}


def test_functions_and_classes_are_defined_in_the_files_that_the_page_names():
    named = NAME_IN_FILE.findall(PAGE)
    assert len(named) > 20
    assert [(name, path) for name, path in named if name not in defined_names(path)] == []
