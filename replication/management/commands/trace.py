"""`rs3gw trace`: shows which nodes and regions have an object, and why others do not."""

import argparse
from collections.abc import Mapping
from typing import Any

from replication.regions.tracing import Question, trace
from rs3gw.common.report import ReportCommand, add_json


class Command(ReportCommand):
    help = "Show which nodes and regions have an object, and why others do not."

    def add_arguments(self, parser: argparse.ArgumentParser) -> None:
        parser.add_argument("bucket")
        parser.add_argument("key")
        parser.add_argument("--version-id", help="this version, not the newest")
        add_json(parser)

    def handle(self, *args: Any, **options: Any) -> None:
        question = Question(
            bucket=options["bucket"], key=options["key"], version_id=options["version_id"]
        )
        found = trace(question)
        if options["json"]:
            self.write_json(found)
            return
        self.stdout.write(found["verdict"])
        for place in [*found["members"], *found["regions"]]:
            self.stdout.write(f"  {place['name']}: {place['problem'] or _served(place['served'])}")
        for event in found["events"][-1:]:
            what = event["kind"].replace("_", " ")
            request = event.get("request_id") or "not known"
            self.stdout.write(f"  newest change: {what}, {event['written_at']}, request {request}")
        for rule in found["rules"]:
            word = "sends it" if rule["is_chosen"] else "does not send it"
            reason = f": {rule['reason']}" if rule["reason"] else ""
            self.stdout.write(f"  rule {rule['rule']} to {rule['region']} {word}{reason}")


def _served(served: Mapping[str, Any] | None) -> str:
    if served is None:
        return "nothing"
    what = served["kind"].replace("_", " ")
    return f"{what}, version {served['version_id']}, {served['etag'] or 'no entity tag'}"
