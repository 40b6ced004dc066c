"""`rs3gw conflicts`: lists, shows and resolves conflicts."""

import argparse
from collections.abc import Sequence
from typing import Any

from django.core.management.base import CommandError

from replication.regions import conflicts
from rs3gw.common.report import AUTHOR, ReportCommand, add_json
from rs3gw.storage.models import ConflictRecord, ConflictState
from rs3gw.storage.selectors import get_bucket

COLUMNS = ("CONFLICT", "STATE", "STRATEGY", "WRITTEN", "BUCKET", "KEY")
VALUE_COLUMNS = ("WRITE", "SHOWN", "WRITTEN", "NODE", "REGION", "BYTES", "ETAG")


class Command(ReportCommand):
    help = "List concurrent writes of one key, show what differs, and decide which one stays."

    def add_arguments(self, parser: argparse.ArgumentParser) -> None:
        commands = parser.add_subparsers(dest="command", required=True)
        found = commands.add_parser("list", help="conflicts, the newest first")
        found.add_argument("--bucket", default="", help="only of this bucket")
        found.add_argument("--prefix", default="", help="only keys with this prefix")
        found.add_argument("--state", default="", choices=["", *ConflictState.values])
        found.add_argument("--limit", type=int, default=100, help="maximum number to list")
        show = commands.add_parser("show", help="all writes of one conflict")
        show.add_argument("conflict", help="its name, or the beginning of it")
        resolve = commands.add_parser("resolve", help="decide one conflict, or many of a bucket")
        resolve.add_argument("conflict", nargs="?", default="", help="its name; or give --bucket")
        resolve.add_argument("--keep", default="newest", help="a write, or a rule such as largest")
        resolve.add_argument(
            "--others-to", default="", help="an unused key under which to keep the other version"
        )
        resolve.add_argument(
            "--bucket", default="", help="all conflicts in this bucket that wait for a decision"
        )
        resolve.add_argument("--prefix", default="", help="only keys with this prefix")
        resolve.add_argument("--limit", type=int, default=100, help="maximum number to decide")
        for command in (found, show, resolve):
            add_json(command)

    def handle(self, *args: Any, **options: Any) -> None:
        run = {"list": self._list, "show": self._show, "resolve": self._resolve}
        run[options["command"]](options)

    def _list(self, options: dict[str, Any]) -> None:
        found = ConflictRecord.objects.filter(key__startswith=options["prefix"])
        if options["bucket"]:
            found = found.filter(bucket=get_bucket(options["bucket"]))
        if options["state"]:
            found = found.filter(state=options["state"])
        shown = found.order_by("-pk").select_related("bucket")[: max(1, options["limit"])]
        if options["json"]:
            self.write_json([_as_json(record) for record in shown])
            return
        self.write_table(
            COLUMNS,
            (
                (r.identity, r.state, r.strategy, _time(r.detected_at), r.bucket.name, r.key)
                for r in shown
            ),
        )

    def _show(self, options: dict[str, Any]) -> None:
        record = _find(options["conflict"])
        if options["json"]:
            self.write_json(_as_json(record))
            return
        self.stdout.write(f"{record.bucket}/{record.key}: {record.get_state_display()}")
        if record.error:
            self.stdout.write(record.error)
        values = [conflicts.describe_value(record, value) for value in record.values.all()]
        self.write_table(VALUE_COLUMNS, (_cells(value) for value in values))

    def _resolve(self, options: dict[str, Any]) -> None:
        if bool(options["conflict"]) == bool(options["bucket"]):
            raise CommandError("Name one conflict, or a bucket with --bucket.")
        if options["bucket"]:
            self._resolve_many(options)
            return
        record = _find(options["conflict"])
        value = conflicts.choose_value(record, options["keep"])
        conflicts.keep_value(
            record=record, value=value, others_to=options["others_to"], author=AUTHOR
        )
        if options["json"]:
            self.write_json(_as_json(_find(record.identity)))
        else:
            self.stdout.write(f"{record.bucket}/{record.key} is {value} now.")

    def _resolve_many(self, options: dict[str, Any]) -> None:
        found = conflicts.settle_many(
            bucket=get_bucket(options["bucket"]),
            prefix=options["prefix"],
            rule=options["keep"],
            limit=options["limit"],
            author=AUTHOR,
        )
        if options["json"]:
            failed = [{"key": key, "reason": reason} for key, reason in found.failed]
            self.write_json({"done": found.done, "failed": failed, "has_more": found.has_more})
        else:
            more = "; others wait, run it again" if found.has_more else ""
            self.stdout.write(f"{found.done} settled, {len(found.failed)} failed{more}.")
            for key, reason in found.failed:
                self.stdout.write(f"{key}: {reason}")
        if found.failed:
            raise SystemExit(1)


def _find(name: str) -> ConflictRecord:
    found = ConflictRecord.objects.filter(identity__startswith=name).select_related("bucket")[:2]
    if len(found) != 1:
        raise CommandError(
            f"{'Several conflicts begin' if found else 'No conflict begins'} with {name!r}."
        )
    return found[0]


def _as_json(record: ConflictRecord) -> dict[str, Any]:
    return {
        "identity": record.identity,
        "bucket": record.bucket.name,
        "key": record.key,
        "state": record.state,
        "is_standing": record.is_standing,
        "strategy": record.strategy,
        "error": record.error,
        "detected_at": record.detected_at,
        "settled_at": record.settled_at,
        "settled_by": record.settled_by,
        "writes": [conflicts.describe_value(record, value) for value in record.values.all()],
    }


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


def _time(at: Any) -> str:
    return str(at.isoformat(sep=" ", timespec="seconds"))
