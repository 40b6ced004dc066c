"""The page "Settings": the effective settings of every node, without secrets."""

import re
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass
from functools import lru_cache, partial
from itertools import groupby
from typing import Any
from urllib.parse import urlsplit

from django.conf import settings
from django.contrib.auth.decorators import permission_required
from django.http import HttpRequest, HttpResponse
from django.utils.safestring import SafeString

from cluster.region_pages import NodeValues, with_node_values
from replication.core.bandwidth_schedule_text import format_window
from replication.log import registers
from replication.log.sending import limit_overview
from replication.log.writes import member_backlog
from replication.models import BandwidthLimit
from rs3gw.common import clock
from rs3gw.common.environment.env import Reading, recorded_reads
from rs3gw.common.errors import Rs3gwError
from rs3gw.common.units import format_bytes, format_duration, format_rate
from rs3gw.common.web.pages import page, respond
from rs3gw.console.manual import manual_files, markdown_pages
from rs3gw.storage import selectors
from rs3gw.storage.core.conflict_winner import parse_strategy
from rs3gw.storage.models import Bucket

BUCKETS_MAX = 100
SETTINGS_PAGE = "docs/reference/settings.md"
_UNITS = ("_SECONDS", "_BYTES", "")
_HEADING = re.compile(r"## (.+)")
_NAME = re.compile(r"`(RS3GW_[A-Z0-9_]+)`")
_LINK = re.compile(r"\[([^\]]+)\]\([^)\s]+\)")


@dataclass(frozen=True, slots=True)
class Setting:
    """One setting of this node.

    `meaning` is its description in the manual, with code in backticks.
    """

    name: str
    section: str
    value: str
    origin: str
    meaning: str


@dataclass(frozen=True, slots=True)
class ComparedSetting:
    """A setting on all nodes that a page shows.

    `nodes` has the IDs of the nodes for each pair of a value and its origin.
    """

    name: str
    section: str
    meaning: str
    nodes: dict[tuple[str, str], list[str]]

    @property
    def differs(self) -> bool:
        return len({value for value, _ in self.nodes}) > 1


def compare_settings(by_node: Mapping[str, Sequence[Setting]]) -> list[ComparedSetting]:
    """Return each setting once, with the nodes that have each of its values, by section."""
    sections: dict[str, dict[str, ComparedSetting]] = {}
    for node_id, own in by_node.items():
        for one in own:
            new = ComparedSetting(one.name, one.section, one.meaning, {})
            compared = sections.setdefault(one.section, {}).setdefault(one.name, new)
            compared.nodes.setdefault((one.value, one.origin), []).append(node_id)
    return [compared for section in sections.values() for compared in section.values()]


@page("settings/", "settings")
@permission_required("cluster.view_node", raise_exception=True)
@with_node_values(list[Setting], lambda request: effective_settings())
def settings_page(request: HttpRequest, nodes: NodeValues[list[Setting]]) -> HttpResponse:
    compared = compare_settings(nodes.known)
    sections = groupby(compared, key=lambda setting: setting.section)
    meanings = _meanings_with_links()
    context = {
        "title": "Settings",
        "nodes": nodes,
        "differing": [setting.name for setting in compared if setting.differs],
        "sections": [
            (title, [(setting, meanings.get(setting.name)) for setting in group])
            for title, group in sections
        ],
        "limits": [_describe_limit(one.row) for one in limit_overview.list_limits()],
        "backpressure": member_backlog.default_limits(),
        "buckets": _buckets_with_settings()[:BUCKETS_MAX],
    }
    return respond(request, "console/settings.html", context)


def _meanings_with_links() -> dict[str, SafeString]:
    """Return the description of each setting as HTML, with the links that it has in the manual."""
    resolve_link = partial(manual_files.url_of_link, on_page=SETTINGS_PAGE)
    return {
        name: markdown_pages.render_sentences(markdown, resolve_link)
        for name, _, markdown in _table_rows(_read_settings_page())
    }


def _describe_limit(row: BandwidthLimit) -> dict[str, object]:
    """Return the scope of a bandwidth limit, its current rate, and its schedule."""
    limit, now = row.to_limit(), clock.now()
    rate = limit.rate_at(now)
    text = format_rate(rate) if rate else "no limit"
    return {
        "title": f"{row.title}, for each node" if row.per_node else row.title,
        "now": f"lifted until {row.lifted_until:%H:%M} UTC" if now < limit.lifted_until else text,
        "hours": [format_window(hours) for hours in limit.schedule],
    }


def _buckets_with_settings() -> list[dict[str, object]]:
    """Return the buckets that override the backpressure or the conflict strategy."""
    writes = registers.BUCKET_SETTINGS.current(name="backpressure")
    backpressure = {one.part: value["text"] for one in writes if (value := one.value)}
    served = Bucket.objects.filter(state__in=selectors.SERVED_STATES)
    candidates = served if backpressure else served.exclude(resolution="")
    buckets: list[dict[str, object]] = [
        {
            "name": name,
            "backpressure": backpressure.get(str(incarnation), ""),
            "strategy": _strategy_text(strategy),
        }
        for name, incarnation, strategy in candidates.values_list(
            "name", "incarnation", "resolution"
        )
    ]
    return [bucket for bucket in buckets if bucket["backpressure"] or bucket["strategy"]]


def _strategy_text(text: str) -> str:
    if not text:
        return ""
    try:
        strategy = parse_strategy(text)
    except Rs3gwError as error:
        return error.message
    return f"{strategy.kind.value.replace('_', ' ')} {strategy.resolver}".strip()


def effective_settings() -> list[Setting]:
    """Return every setting that this process has read, in the order of the manual."""
    manual = _load_manual()
    order = {name: position for position, name in enumerate(manual)}
    listed = []
    for reading in sorted(
        recorded_reads(), key=lambda reading: order.get(reading.name, len(order))
    ):
        section, meaning = manual.get(reading.name, ("Others", ""))
        listed.append(Setting(reading.name, section, _value_text(reading), reading.origin, meaning))
    return listed


@lru_cache(maxsize=1)
def _load_manual() -> dict[str, tuple[str, str]]:
    return dict(parse_manual(_read_settings_page()))


def _read_settings_page() -> str:
    return manual_files.read(SETTINGS_PAGE) if SETTINGS_PAGE in manual_files.files() else ""


def parse_manual(document: str) -> Iterator[tuple[str, tuple[str, str]]]:
    """Yield the name of each setting in the manual's tables, with its section and description."""
    for name, section, markdown in _table_rows(document):
        yield name, (section, _LINK.sub(r"\1", markdown))


def _table_rows(document: str) -> Iterator[tuple[str, str, str]]:
    """Yield the name of each setting, its section, and its description in Markdown."""
    section = ""
    for line in document.splitlines():
        if heading := _HEADING.fullmatch(line):
            section = heading[1]
        cells = line.strip("|").split("| ")
        if line.startswith("| `") and len(cells) > 1:
            yield from ((name, section, cells[-1].strip()) for name in _NAME.findall(cells[0]))


def _value_text(reading: Reading) -> str:
    """Return the effective value, which may be derived from several settings."""
    value: Any = reading.value
    for unit in _UNITS:
        if hasattr(settings, reading.name + unit):
            value = getattr(settings, reading.name + unit)
            break
    if reading.kind == "secret":
        return "set, not shown" if value else "not set"
    if reading.kind == "duration":
        return format_duration(value) if value else "0"
    if reading.kind == "size":
        return format_bytes(value) if value else "0"
    if isinstance(value, bool):
        return "yes" if value else "no"
    if isinstance(value, dict):
        value = [f"{name}={part}" for name, part in value.items()]
    if isinstance(value, list | tuple):
        return ", ".join(map(str, value)) or "–"
    text = str(value)
    return redact_url(text) if "://" in text else text or "–"


def redact_url(address: str) -> str:
    """Return an address without user name, password and options."""
    try:
        parts = urlsplit(address)
    except ValueError:
        return "set, not shown"
    if "@" in parts.path:
        return f"{parts.scheme}://, the rest is not shown"
    return f"{parts.scheme}://{parts.netloc.rpartition('@')[2]}{parts.path}"
