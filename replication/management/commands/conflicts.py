"""`rs3gw conflicts`: lists, shows and resolves conflicts."""

import argparse
from collections.abc import Iterator, Sequence
from datetime import datetime
from typing import Any

from django.core.management.base import CommandError

from replication.regions.conflicts import dismissals, resolving
from replication.regions.conflicts.api import ConflictSerializer
from rs3gw.common.management_command import AUTHOR, ReportCommand, table
from rs3gw.common.typed_arguments import Number
from rs3gw.remote import node_parsers, terminal_views
from rs3gw.storage.models import ConflictRecord, ConflictState
from rs3gw.storage.selectors import get_bucket

COLUMNS = ("CONFLICT", "STATE", "STRATEGY", "WRITTEN", "BUCKET", "KEY")
VALUE_COLUMNS = ("WRITE", "SHOWN", "WRITTEN", "NODE", "REGION", "BYTES", "ETAG")
READINGS: node_parsers.Readings = {
    "limit": {"type": Number(), "default": 100},
    "state": {"choices": ["", *ConflictState.values]},
}


class Command(ReportCommand):
    help = node_parsers.help_of("conflicts")

    def add_arguments(self, parser: argparse.ArgumentParser) -> None:
        steps = node_parsers.add_steps(parser, "conflicts", READINGS)
        # Without a step, the command lists.
        parser.set_defaults(**vars(steps["list"].parse_args([])))

    def handle(self, *args: Any, **options: Any) -> None:
        if options["step"] in (None, "list"):
            self._list(options)
        elif options["step"] == "show":
            conflict = _as_json(record := _find(options["identity"]))
            self.show(
                conflict,
                terminal_views.or_piped(
                    "conflicts show", conflict, _conflict_lines(record, conflict["writes"])
                ),
            )
        elif options["step"] == "dismiss":
            dismissals.dismiss(record := _find(options["identity"]), author=AUTHOR)
            self.show(_as_json(_find(record.identity)), ["Closed. The key stays as it is."])
        elif bool(options["conflict"]) == bool(options["bucket"]):
            raise CommandError("Name one conflict, or a bucket with --bucket.")
        elif options["bucket"]:
            self._resolve_many(options)
        else:
            self._resolve(options)

    def _list(self, options: dict[str, Any]) -> None:
        records = ConflictRecord.objects.filter(key__startswith=options["prefix"])
        if options["bucket"]:
            records = records.filter(bucket=get_bucket(options["bucket"]))
        if options["state"]:
            records = records.filter(state=options["state"])
        newest = records.order_by("-pk").select_related("bucket")[: max(1, options["limit"])]
        rows = (
            (r.identity, r.state, r.strategy, _time(r.detected_at), r.bucket.name, r.key)
            for r in newest
        )
        listed = [{**vars(record), "bucket": record.bucket.name} for record in newest]
        lines = terminal_views.or_piped("conflicts", listed, table(COLUMNS, rows))
        # The JSON reads the writes of each conflict, which the table does not need.
        self.show(list(map(_as_json, newest)) if self.is_json else None, lines)

    def _resolve(self, options: dict[str, Any]) -> None:
        record = _find(options["conflict"])
        value = resolving.choose_conflict_value(record, options["keep"])
        resolving.resolve_with_value(
            record=record, value=value, others_to=options["others_to"], author=AUTHOR
        )
        settled = _as_json(_find(record.identity))
        self.show(settled, [f"{record.bucket}/{record.key} is {value} now."])

    def _resolve_many(self, options: dict[str, Any]) -> None:
        result = resolving.resolve_conflicts(
            bucket=get_bucket(options["bucket"]),
            prefix=options["prefix"],
            rule=options["keep"],
            limit=options["limit"],
            author=AUTHOR,
        )
        failed = [{"key": key, "reason": reason} for key, reason in result.failed]
        more = "; more are waiting, run the command again" if result.has_more else ""
        lines = [f"{result.done} settled, {len(failed)} failed{more}."]
        lines += [f"{key}: {reason}" for key, reason in result.failed]
        self.show({"done": result.done, "failed": failed, "has_more": result.has_more}, lines)
        if failed:
            raise SystemExit(1)


def _find(name: str) -> ConflictRecord:
    records = ConflictRecord.objects.filter(identity__startswith=name).select_related("bucket")[:2]
    if len(records) != 1:
        raise CommandError(
            f"{'Several conflicts begin' if records else 'No conflict begins'} with {name!r}."
        )
    return records[0]


def _as_json(record: ConflictRecord) -> dict[str, Any]:
    """Return a conflict as REST does, but with times in the format of commands."""
    times = {"detected_at": record.detected_at, "settled_at": record.settled_at}
    return {**ConflictSerializer(record).data, **times}


def _conflict_lines(record: ConflictRecord, writes: list[dict[str, Any]]) -> Iterator[str]:
    yield f"{record.bucket}/{record.key}: {record.get_state_display()}"
    if record.reason:
        yield f"{record.get_reason_display()}."
    if record.error:
        yield record.error
    yield from table(VALUE_COLUMNS, map(_cells, writes))


def _cells(value: dict[str, Any]) -> Sequence[str]:
    content = "deleted" if value["is_delete"] else value["etag"] or "not on this node"
    return (
        value["write"],
        "yes" if value["is_shown"] else "no",
        _time(value["written_at"]),
        value["node"],
        value["region"],
        str(value["size_bytes"]),
        content,
    )


def _time(at: datetime) -> str:
    return at.isoformat(sep=" ", timespec="seconds")
