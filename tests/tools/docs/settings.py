"""The tables of settings, from the calls in `rs3gw/settings.py` and the comments above them."""

import ast
import functools
import operator
import re
from collections.abc import Iterator

from rs3gw import settings
from tests.helpers.setting_names import text_of
from tests.tools.docs.declarations import Source, as_code, called_name
from tests.tools.docs.generated_parts import table

FILE = "rs3gw/settings.py"
READER = re.compile(r"env[a-z]+")
SECTION = re.compile(r"# --- (.+?) -+")
OPERATORS = {ast.Mult: operator.mul, ast.Pow: operator.pow}
UNITS = {
    "envduration": {"d": 86_400, "h": 3600, "m": 60, "s": 1},
    "envsize": {"TiB": 2**40, "GiB": 2**30, "MiB": 2**20, "KiB": 2**10, "": 1},
}


def render(sections: str) -> str:
    """Return the table of some sections of the file, which are separated by " + "."""
    rows = [row for name in sections.split(" + ") for row in _sections()[name]]
    return table(["Variable", "Default", "Values", "Meaning"], rows)


@functools.cache
def _sections() -> dict[str, list[list[str]]]:
    return rows_by_section(Source(FILE, text_of(FILE)))


def rows_by_section(source: Source) -> dict[str, list[list[str]]]:
    """Return a row for each variable, under the last `# --- title ---` above it."""
    sections = {}
    # Of a variable that is read twice, the second call has the type.
    for name, (statement, call) in dict(reads_of(source)).items():
        found = source.descriptions_above(call.lineno) or source.descriptions_above(
            statement.lineno
        )
        if not found:
            raise source.error(call, f"describe {name} in a `#:` comment above it.")
        default = found[0].fields.get("Default") or default_of(call)
        if not default:
            raise source.error(call, f"end the comment of {name} with a line `#: Default: ...`.")
        title = next(filter(None, map(SECTION.fullmatch, reversed(source.lines[: call.lineno]))))
        row = [f"`{name}`", default, _values(call), found[0].text]
        sections.setdefault(title[1], []).append(row)
    return sections


def reads_of(source: Source) -> Iterator[tuple[str, tuple[ast.stmt, ast.Call]]]:
    """Yield each variable that is read, with the statement and the call."""
    for statement in source.tree.body:
        calls = [node for node in ast.walk(statement) if READER.fullmatch(called_name(node))]
        for call in sorted(calls, key=lambda call: call.lineno):
            yield ast.literal_eval(call.args[0]), (statement, call)


def default_of(call: ast.Call) -> str:
    """Return the default as it would be typed, or "" if it is computed."""
    given = [*call.args[1:2], *(word.value for word in call.keywords if word.arg == "default")]
    if not given:
        return "`false`" if called_name(call) == "envbool" else "empty"
    value = _constant(given[0])
    if value is None:
        return ""
    return "empty" if value == "" else f"`{_typed(call, value)}`"


def _values(call: ast.Call) -> str:
    if called_name(call) == "envchoice":
        return as_code([_constant(choice) for choice in call.args[2].elts])
    ends = [_constant(word.value) for word in call.keywords if word.arg in ("minimum", "maximum")]
    return " to ".join(_typed(call, end) for end in ends)


def _constant(node: ast.expr) -> str | float | None:
    """Return the value of an expression, or None if it may depend on other settings."""
    match node:
        case ast.Constant(value):
            return value
        case ast.Name(name) if name.isupper() and not name.startswith("RS3GW_"):
            return getattr(settings, name)
        case ast.BinOp(left, sign, right) if type(sign) in OPERATORS:
            operands = _constant(left), _constant(right)
            return None if None in operands else OPERATORS[type(sign)](*operands)
    return None


def _typed(call: ast.Call, value: str | float) -> str:
    if isinstance(value, bool):
        return str(value).lower()
    if value:
        for unit, size in UNITS.get(called_name(call), {}).items():
            if value % size == 0 or size == 1:
                return f"{value / size:.15g}{unit}"
    return str(value)
