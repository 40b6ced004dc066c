"""`rs3gw trace`: shows which nodes and regions have an object, and why others do not."""

import argparse
from collections.abc import Iterator, Mapping
from typing import Any

from replication.regions.tracing.key_trace import TraceQuery, trace
from rs3gw.common.management_command import ReportCommand
from rs3gw.remote import node_parsers


class Command(ReportCommand):
    help = node_parsers.help_of("trace")

    def add_arguments(self, parser: argparse.ArgumentParser) -> None:
        node_parsers.add_options(parser, "trace", {"version_id": {"default": None}})

    def handle(self, *args: Any, **options: Any) -> None:
        question = TraceQuery(
            bucket=options["bucket"], key=options["key"], version_id=options["version_id"]
        )
        result = trace(question)
        self.show(result, _lines(result))


def _lines(result: Mapping[str, Any]) -> Iterator[str]:
    yield result["verdict"]
    for place in [*result["members"], *result["regions"]]:
        yield f"  {place['name']}: {place['problem'] or _format_version(place['served'])}"
    for event in result["events"][-1:]:
        kind = event["kind"].replace("_", " ")
        request = event.get("request_id") or "not known"
        yield f"  newest change: {kind}, {event['written_at']}, request {request}"
    for rule in result["rules"]:
        verb = "sends it" if rule["is_chosen"] else "does not send it"
        reason = f": {rule['reason']}" if rule["reason"] else ""
        yield f"  rule {rule['rule']} to {rule['region']} {verb}{reason}"


def _format_version(served: Mapping[str, Any] | None) -> str:
    if served is None:
        return "nothing"
    kind = served["kind"].replace("_", " ")
    return f"{kind}, version {served['version_id']}, {served['etag'] or 'no entity tag'}"
