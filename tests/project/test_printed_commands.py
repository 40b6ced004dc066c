"""Each command that a message or a page proposes exists, with its steps and options."""

import ast
import re
from functools import cache

from django.core.management import get_commands, load_command_class

from rs3gw.command_line import commands, routing
from rs3gw.setup.command import setup
from tests.helpers.source_files import ROOT

PROPOSED = re.compile(r"(?:^|[`>“]|: |  |sudo )rs3gw ([a-z](?:(?!\. |, | &&)[^`<”\n])*)", re.M)


def texts_in(node):
    if isinstance(node, ast.JoinedStr):
        yield "".join(one.value if isinstance(one, ast.Constant) else "X" for one in node.values)
    elif isinstance(node, ast.Constant) and isinstance(node.value, str):
        yield node.value
    elif not (isinstance(node, ast.Expr) and isinstance(node.value, ast.Constant)):
        for child in ast.iter_child_nodes(node):
            yield from texts_in(child)


def proposed_lines():
    texts = [path.read_text("utf-8") for path in (ROOT / "templates").rglob("*.html")]
    for package in ("rs3gw", "cluster", "replication"):
        for path in (ROOT / package).rglob("*.py"):
            if "rs3gw " in (source := path.read_text("utf-8")):
                texts += texts_in(ast.parse(source))
    for text in texts:
        for found in PROPOSED.finditer(re.sub("{%.*?%}", "", re.sub("{{.*?}}", "X", text))):
            # A sentence may begin with the product's name too.
            if found[0].startswith("`") or found[1].split()[0] in routing.COMMANDS:
                yield found[1].removesuffix(".")


@cache
def parser_of(name):
    return load_command_class(get_commands()[name], name).create_parser("rs3gw", name)


def unknown_words(line):
    words = line.split()
    if words[0] == "server" or routing.asks_for_all_commands(words):
        return set()
    if words[0] != "setup" and not routing.uses_api(words):
        name, *rest = routing.management_words(words)
        parser = parser_of(name)
        steps = [one.choices for one in parser._actions if isinstance(one.choices, dict)]
        parser = steps[0][rest[0]] if steps and rest else parser
        return routing.options_in(rest) - set(parser._option_string_actions)
    command = setup if words[0] == "setup" else commands.remote
    while words and words[0] in getattr(command, "commands", ()):
        command = command.commands[words.pop(0)]
    is_step = hasattr(command, "commands") and words and words[0][0].islower()
    known = {name for one in command.params for name in one.opts}
    return {words[0]} if is_step else routing.options_in(words) - known - routing.HELP


def test_proposed_commands_have_only_known_steps_and_options():
    lines = set(proposed_lines())
    assert len(lines) > 50
    assert {line: words for line in lines if (words := unknown_words(line))} == {}
    assert unknown_words("mirror invit") and unknown_words("backup create --bodys")
