"""Reads and writes the subset of YAML that configuration files use.

The input is untrusted, so its length and depth are limited. Aliases are refused, because a few
lines can expand to gigabytes; so are duplicate keys. Unquoted values follow JSON: `no`,
`2012-10-17` and `22:00` are strings, not a boolean, a date and a number. The field
decides what a string means: `is_enabled: no` is false, `display_name: no` is text.
"""

import re
from collections.abc import Iterable, Iterator
from typing import Any

import yaml
from yaml.composer import ComposerError
from yaml.events import AliasEvent
from yaml.nodes import MappingNode, Node, ScalarNode, SequenceNode
from yaml.reader import ReaderError

from rs3gw.common.json_text import Path
from rs3gw.common.text_files import BOM, position
from rs3gw.config.core.document import PROBLEMS_MAX, BadConfiguration, Problem

TEXT_CHARS_MAX = 2**20
DEPTH_MAX = 40
_TAG = "tag:yaml.org,2002:"
_UNICODE_LINE_BREAKS = frozenset("\x85\u2028\u2029")
# Text from a web page may have these where YAML needs a space; its error comes lines later.
_PASTED_SPACE = re.compile("^ *(?:[\\w-]+:|-)?\xa0", re.MULTILINE)
_DIGITS = list("-0123456789")
# Unquoted values that are not strings, with their possible first characters.
_PLAIN = {
    "bool": ("true|false", ["t", "f"]),
    "null": ("null|~|", ["n", "~", ""]),
    "int": ("-?(?:0|[1-9][0-9]{0,18})", _DIGITS),
    "float": (r"-?(?:0|[1-9][0-9]{0,18})\.[0-9]{1,18}", _DIGITS),
}
_KINDS = (*_PLAIN, "str", "seq", "map")


class _Loader(yaml.SafeLoader):
    """Loads only the types that JSON has."""

    yaml_implicit_resolvers = {}
    yaml_constructors = {
        tag: make
        for tag, make in yaml.SafeLoader.yaml_constructors.items()
        if tag is None or tag.removeprefix(_TAG) in _KINDS
    }
    depth = 0

    def compose_node(self, parent: Node | None, index: Node | int | None) -> Node:
        """Return the next value; refuse aliases and deep nesting."""
        problem = ""
        if self.check_event(AliasEvent):
            problem = "aliases are not supported; write the value out"
        elif self.depth == DEPTH_MAX:
            problem = f"values are nested more than {DEPTH_MAX} levels deep"
        if problem:
            mark = self.peek_event().start_mark  # type: ignore[no-untyped-call]
            raise ComposerError(None, None, problem, mark)
        self.depth += 1
        node = super().compose_node(parent, index)
        self.depth -= 1
        return node

    def compose_mapping_node(self, anchor: Any) -> MappingNode:
        """Return a mapping; its keys must be unique strings."""
        node = super().compose_mapping_node(anchor)
        names: set[str] = set()
        for key, _ in node.value:
            if not isinstance(key, ScalarNode) or key.tag != f"{_TAG}str":
                raise ComposerError(
                    None, None, "a name must be text; put it in quotes", key.start_mark
                )
            if key.value in names:
                raise ComposerError(None, None, f"{key.value} appears twice", key.start_mark)
            names.add(key.value)
        return node

    def construct_object(self, node: Node, deep: bool = False) -> Any:  # noqa: FBT001, FBT002
        """Return the value of a node; refuse one that does not fit its tag, such as `!!int x`."""
        try:
            return super().construct_object(node, deep)
        except ValueError, LookupError:
            problem = "this is not valid YAML: the value does not fit its tag"
            raise ComposerError(None, None, problem, node.start_mark) from None


for _kind, (_pattern, _first_chars) in _PLAIN.items():
    _Loader.add_implicit_resolver(_TAG + _kind, re.compile(rf"(?:{_pattern})\Z"), _first_chars)


class _Dumper(yaml.SafeDumper):
    """Writes strings so that they are read back unchanged."""


def _represent_string(dumper: yaml.SafeDumper, text: str) -> ScalarNode:
    # Unquoted, these line breaks would be read as spaces.
    style = '"' if _UNICODE_LINE_BREAKS & set(text) else None
    return dumper.represent_scalar(f"{_TAG}str", text, style=style)


_Dumper.add_representer(str, _represent_string)


def read_yaml(text: str) -> Any:
    """Parse YAML; raise `BadConfiguration` with the line and column of an error."""
    if len(text) > TEXT_CHARS_MAX:
        raise BadConfiguration([f"A configuration has at most {TEXT_CHARS_MAX} characters."])
    text = _without_json_tabs(text)
    try:
        return yaml.load(text, Loader=_Loader)  # noqa: S506  (a safe loader, made narrower)
    except yaml.MarkedYAMLError as error:
        raise BadConfiguration([_describe_error(error, text)]) from None
    except ReaderError as error:
        problem = f"this is not valid YAML: remove the character U+{error.character:04X}"
        raise BadConfiguration([f"{position(text, error.position)}: {problem}"]) from None
    except (yaml.YAMLError, ValueError) as error:
        raise BadConfiguration([f"This is not valid YAML: {error}"]) from None


def _without_json_tabs(text: str) -> str:
    """Return JSON with spaces for the tabs that indent it, which PyYAML refuses."""
    if not text.lstrip(BOM).lstrip().startswith("{"):
        return text
    return re.sub(
        r'"(?:[^"\\\n]|\\.)*"?|\t', lambda found: " " if found[0] == "\t" else found[0], text
    )


def _describe_error(error: yaml.MarkedYAMLError, text: str) -> str:
    mark, began, problem = error.problem_mark, error.context_mark, error.problem
    if mark is None:
        return str(problem)
    if pasted := _PASTED_SPACE.search(text, 0, mark.index + 2):
        return (
            f"{position(text, pasted.end() - 1)}: replace this non-breaking space with a plain one"
        )
    if text[mark.index : mark.index + 1] == "\t":
        problem = "YAML does not allow a tab here; use spaces"
    elif text.startswith("```", mark.index):
        problem = "remove the backticks around the text"
    elif began is not None and began.line != mark.line:
        problem = f"{problem} ({error.context} at {_format_position(began)})"
    return f"{_format_position(mark)}: {problem}"


def _format_position(mark: Any) -> str:
    return f"line {mark.line + 1}, column {mark.column + 1}"


def add_line_numbers(problems: Iterable[Problem], text: str) -> Iterator[Problem]:
    """Put the line and column in valid YAML before each problem that has a place in it."""
    root = yaml.compose(_without_json_tabs(text), Loader=_Loader)
    for number, problem in enumerate(problems):
        mark = _find_yaml_position(root, problem.path) if number < PROBLEMS_MAX else None
        yield (
            problem._replace(text=f"{_format_position(mark)}: {problem.text}") if mark else problem
        )


def _find_yaml_position(node: Node | None, path: Path) -> Any:
    """Return where a value's name is, or its closest parent's; None if its object is missing."""
    marks = []
    for step in path:
        members: dict[str | int, tuple[Node, Node]] = {}
        if isinstance(node, MappingNode):
            members = {key.value: (key, value) for key, value in node.value}
        elif isinstance(node, SequenceNode):
            members = {index: (item, item) for index, item in enumerate(node.value)}
        if step not in members:
            break
        name, node = members[step]
        marks.append(name.start_mark)
    # A path begins with the section and the name of an object.
    return marks[-1] if marks and len(marks) >= len(path[:2]) else None


def write_yaml(value: Any) -> str:
    """Return readable YAML that means the same in YAML 1.1 and 1.2."""
    return yaml.dump(value, Dumper=_Dumper, sort_keys=False, allow_unicode=True, width=100)
