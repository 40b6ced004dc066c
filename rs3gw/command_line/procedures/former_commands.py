"""The former names whose options or requests differ from those of today's commands."""

import sys
from collections import Counter
from collections.abc import Mapping, Sequence
from typing import Any

import click

from rs3gw.command_line import invocation, operation_commands, printing
from rs3gw.command_line.declaring import flag, option, procedure
from rs3gw.command_line.operations import OPERATIONS
from rs3gw.common import terminal, typed_fields


@procedure("import_bucket status", click.Argument(["bucket"], default=""))
def import_status(bucket: str) -> None:
    """Show imports."""
    jobs = invocation.all_pages("/api/imports/", {})
    invocation.show([job for job in jobs if bucket in ("", job["bucket"])], printing.field_lines)


@procedure(
    "import_minio",
    click.Argument(["endpoint"]),
    click.Option(["--access-key"], required=True),
    click.Option(["--secret-key-file"], type=click.File("rb"), required=True),
    click.Option(["--bucket-export"], type=click.File("rb"), required=True),
    click.Option(["--iam-export"], type=click.File("rb")),
    *(click.Option([name]) for name in ("--name", "--prefix", "--signing-region")),
    flag("--with-root-key", "Accept MinIO's root key here too."),
    option("--limit", "For each bucket, such as 20MiB/s.", default="0"),
    flag("--dry-run", "Change nothing."),
)
def import_minio(limit: str, *, dry_run: bool, **given: Any) -> None:
    """Do what `imports start-minio` does; with --dry-run, what `imports plan-minio` does."""
    command = "imports plan-minio" if dry_run else "imports start-minio"
    [operation] = [one for one in OPERATIONS if one.command == command]
    fields = {name: value for name, value in given.items() if value}
    operation_commands.run(operation, **fields, bytes_per_second=limit)


@procedure("list_users")
def list_users() -> None:
    """List S3 accounts and users, each with the number of its keys."""
    keys = Counter(key["owner"] for key in invocation.all_pages("/api/access-keys/", {}))
    users = [
        {**user, "access_keys": keys[user["user_id"]]}
        for user in invocation.all_pages("/api/s3-users/", {})
    ]
    users.sort(key=lambda user: (user["account_id"], user["user_id"]))
    head = ("USER", "ACCOUNT", "STATE", "KEYS", "NAME", "E-MAIL")
    invocation.show(users, lambda _: terminal.table_for_reader(head, map(_user_cells, users)))


def _user_cells(user: Mapping[str, Any]) -> Sequence[str]:
    return (
        user["user_id"],
        "account" if user["account_id"] == user["user_id"] else user["account_id"],
        "enabled" if user["is_enabled"] else "disabled",
        *(str(user["access_keys"]), user["display_name"], user["email"]),
    )


@procedure(
    "region_pair",
    click.Argument(["token_"], required=False, metavar="[TOKEN]"),
    option(
        "--expires-hours", "Lifetime of a new token.", default="24", type=typed_fields.HOURS.number
    ),
)
def pair_region(token_: str | None, expires_hours: float) -> None:
    """Do what `regions pair` does; without a token, what `regions invite` does."""
    if token_ is None:
        lifetime = {"expires_seconds": expires_hours * 3600}
        made = invocation.api().send("POST", "/api/regions/invite", body=lifetime)
        invocation.show(made | lifetime, printing.BY_COMMAND["regions invite"])
        if not invocation.is_json():
            click.echo("Give it to `rs3gw regions pair` in the other region.", err=True)
        return
    token = invocation.read_file(sys.stdin.buffer).strip() if token_ == "-" else token_  # noqa: S105
    region = invocation.api().send("POST", "/api/regions/pair", body={"token": token})
    invocation.show({"region": region["name"], **region}, printing.BY_COMMAND["regions pair"])


COMMANDS = (import_status, import_minio, list_users, pair_region)
