"""Runs command lines, and compares what a pipe gets with `tests/vectors/commands`."""

import io
import json
import os
import re
from pathlib import Path

from tests.helpers import command_lines

FOLDER = Path(__file__).parents[1] / "vectors" / "commands"
# Each way has a file, and adds these words to a line.
WAYS = {
    "node": "",
    "node-json": "--json",
    "url": "--url http://127.0.0.1:9 --token {token}",
    "url-json": "--url http://127.0.0.1:9 --token {token} --json",
}
# What differs from run to run. Times keep their format.
_VARYING = (
    (r"rs3gw-(pair|join)[\w.-]{20,}", "TOKEN"),
    (r"\d{4}-\d\d-\d\d([T ])\d\d:\d\d", r"DATE\1HH:MM"),
    (r"(?<=HH:MM):\d\d(\.\d+)?", ":SS"),
    (r"\b\d{6,}\.\d+\b", "WRITE"),
    (r"\b[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}\b|\b(?:[0-9a-f]{8,}|[0-9A-Z]{16,})\b", "ID"),
    (r"\b\d+\.\d+(e-\d+)?\b(?![.:]\d)", "0.0"),
    (r"\b[\d.]+ ([KMGT]iB|m?s)\b", "AMOUNT"),
    (r"(?<=\S)  +", "  "),
)


def _normalized(text, names):
    for name, replacement in names.items():
        text = text.replace(name, replacement)
    for pattern, replacement in _VARYING:
        text = re.sub(pattern, replacement, text)
    return text


def _normalized_json(value, names):
    match value:
        case dict():
            return {key: _normalized_json(inner, names) for key, inner in value.items()}
        case list():
            return [_normalized_json(inner, names) for inner in value]
        case str():
            return _normalized(value, names)
        case float():
            return 0.0
        case int() if value > 100_000:
            return 999_999
    return value


def _released_part(now, released):
    """Return a JSON value without the fields that were added since."""
    if isinstance(now, dict) and isinstance(released, dict):
        return {key: _released_part(now[key], released[key]) for key in released if key in now}
    if isinstance(now, list) and isinstance(released, list) and len(now) == len(released):
        return list(map(_released_part, now, released, strict=False))
    return now


def _read(file, story):
    """Return the lines of a story, each with its status and output."""
    text = file.read_text() if file.exists() else ""
    stories = dict(part.split("\n", 1) for part in re.split(r"(?m)^=== ", text)[1:])
    return [
        (*part.partition("\n")[0].rsplit("  # status ", 1), part.partition("\n")[2])
        for part in re.split(r"(?m)^\$ ", stories.get(story, ""))[1:]
    ]


class Story:
    """Command lines that follow each other. With RECORD_COMMANDS=1, a new story is recorded.

    Attributes:
        names: Texts that differ from run to run, such as paths, and what stands for each.
    """

    def __init__(self, name, way):
        self.is_on_node, self.is_json = way.startswith("node"), way.endswith("json")
        self.names, self._differences = {}, []
        self._way, self._file = way, FOLDER / f"{way}.txt"
        self._expected = _read(self._file, name)
        self._is_recording = not self._expected and bool(os.environ.get("RECORD_COMMANDS"))
        self._write(f"=== {name}\n")

    def run(self, region, line, *, only=""):
        """Run a line on a region's node, compare it, and return its output.

        With `only`, a pattern, other lines of text and other rules in JSON are not compared.
        """
        errors, more = io.StringIO(), WAYS[self._way].format(token=region.token)
        with region.entered():
            status, output = command_lines.run(
                f"{line} {more}", screen=command_lines.Pipe, errors=errors
            )
        assert output or errors.getvalue() or not status, f"{line} fails without a word"
        line, status = _normalized(line, self.names), str(status or 0)
        found = self._comparable(output, only)
        self._write(f"$ {line}  # status {status}\n{found}")
        if not self._is_recording:
            expected = self._expected.pop(0)
            found = self._without_additions(found, expected[2])
            if (line, status, found) != expected:
                self._differences.append(
                    "$ {}  # status {}\n{}".format(*expected)
                    + f"is now: status {status}\n{found}{errors.getvalue()}"
                )
        return output

    def end(self):
        assert not self._differences, "\n".join(self._differences)
        assert not self._expected, f"{self._expected[0][0]} was not run"

    def _comparable(self, output, only):
        if not (self.is_json and output):
            lines = _normalized(output, self.names).splitlines(keepends=True)
            return "".join(line for line in lines if re.search(only, line))
        value = _normalized_json(json.loads(output), self.names)
        if only and "rules" in (value or ()):
            value["rules"] = [rule for rule in value["rules"] if re.search(only, rule["name"])]
        return json.dumps(value) + "\n"

    def _without_additions(self, found, released):
        """Fields may be added: to JSON, and to the text with a line for each that `--url` gives."""
        if self.is_json and found and released:
            return json.dumps(_released_part(json.loads(found), json.loads(released))) + "\n"
        known = set(re.findall(r"(?m)^([a-z_]+)  ", released))
        if known and not self.is_on_node:
            return re.sub(r"(?m)^([a-z_]+)  .*\n", lambda m: m[0] * (m[1] in known), found)
        return found

    def _write(self, text):
        if self._is_recording:
            with self._file.open("a") as file:
                file.write(text)
