"""The table of metrics, from their names, help texts and labels in the code.

A metric is declared by a call with those three, whose function names the type. Or it is a tuple
that begins with name and help text; its labels are then the module's `METRIC_LABELS`.
"""

import ast
import re
from collections.abc import Iterator

from tests.tools.docs.declarations import Source, as_code, called_name, sources_with
from tests.tools.docs.generated_parts import table

NAME = re.compile(r"rs3gw_[a-z0-9_]+")
TYPE = re.compile(r"gauge|counter|histogram")
# These classes count in the memory of a process.
SINCE_START = ("Counter", "Gauge", "Histogram")


def render() -> str:
    rows = sorted(row for source in sources_with('"rs3gw_') for row in rows_of(source))
    return table(["Name", "Type", "Labels", "Meaning"], rows)


def rows_of(source: Source) -> Iterator[list[str]]:
    """Yield a row for each metric that a file declares."""
    for node in ast.walk(source.tree):
        match node:
            case ast.Call(args=[ast.Constant(str(name)), text, *labels]) if NAME.fullmatch(name):
                if kind := TYPE.search(called_name(node).lower()):
                    labels += [word.value for word in node.keywords if word.arg == "labels"]
                    mark = " ¹" if called_name(node) in SINCE_START else ""
                    yield _row(source, name, kind[0], text, labels, mark=mark)
            case ast.Tuple(elts=[ast.Constant(str(name)), text, *_]) if NAME.fullmatch(name):
                labels = [ast.copy_location(ast.Name("METRIC_LABELS"), node)]
                kind = "counter" if name.endswith("_total") else "gauge"
                yield _row(source, name, kind, text, labels)


def _row(source, name, kind, text, labels, *, mark=""):
    if kind == "counter":
        name = name.removesuffix("_total") + "_total"
    if not (meaning := _strings(source, text)):
        raise source.error(text, f"give {name} its help text as a plain string.")
    names = [label for node in labels for label in _strings(source, node)]
    return [f"`{name}`{mark}", kind, as_code(names), *meaning]


def _strings(source: Source, node: ast.expr) -> list[str]:
    """Return the strings of a literal, or of the one that was last assigned to a variable."""
    match node:
        case ast.Constant(str(text)):
            return [text]
        case ast.List(items) | ast.Tuple(items):
            return [text for item in items for text in _strings(source, item)]
        case ast.Starred(value):
            return _strings(source, value)
        case ast.Name(name):
            assigned = {
                one.lineno: one.value
                for one in ast.walk(source.tree)
                if isinstance(one, ast.Assign)
                and one.end_lineno < node.lineno
                and getattr(one.targets[0], "id", "") == name
            }
            return _strings(source, assigned[max(assigned)]) if assigned else []
    return []
