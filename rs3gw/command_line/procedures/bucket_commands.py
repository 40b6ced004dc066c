"""Commands that create users, import buckets, preview rules, and list and decide conflicts."""

from collections.abc import Mapping
from typing import Any, BinaryIO
from urllib.parse import quote

import click

from rs3gw.command_line import for_people, invocation, printing, shared_reports
from rs3gw.command_line.client import RemoteError
from rs3gw.command_line.declaring import Procedure, flag, option, procedure
from rs3gw.command_line.invocation import Reader
from rs3gw.command_line.operation_commands import read_filter
from rs3gw.command_line.terminal_views import VIEWS
from rs3gw.common import typed_fields

CONFLICTS_SHOWN = 100
_SECRET_FILE = click.Option(
    ["--secret-key-file"], type=click.File("rb"), help="Its secret key; - for standard input."
)
_DELETES = click.Option(
    ["--deletes"],
    type=click.Choice(["apply", "keep"]),
    help="For copies that MinIO has deleted. Default: stop and ask, if there are any.",
)


@procedure(
    "users create",
    option("--id", "Its name; random by default."),
    option("--display-name", "The name to show; the id by default."),
    option("--email", "Its e-mail address."),
    option("--account", "Create a user of this account, not an account."),
    option("--access-key", "The id of the access key; random by default."),
    _SECRET_FILE,
)
def create_user(access_key: str, secret_key_file: BinaryIO | None, **given: str) -> None:
    """Create an S3 account or user with an access key; shows its secret once."""
    if secret_key_file and not access_key:
        raise click.UsageError("A secret key needs the --access-key that it belongs to.")
    key = {"access_key_id": access_key} if access_key else {}
    if secret_key_file:
        key["secret_key"] = invocation.read_file(secret_key_file).strip()
    names = {"id": "user_id", "account": "account_id"}
    wanted = {names.get(name, name): value for name, value in given.items() if value}
    api = invocation.api()
    user = api.send("POST", "/api/s3-users/", body=wanted)
    try:
        key = api.send("POST", "/api/access-keys/", body={**key, "owner": user["user_id"]})
    except RemoteError as error:
        advice = f"The user exists now, without a key: rs3gw keys create {user['user_id']}"
        raise RemoteError(f"{error.message}\n{advice}") from None
    made = {**user, "access_key": key["access_key_id"], "secret_key": key["secret_key"]}
    lines = for_people.details(made, ("user_id", "account_id", "access_key", "secret_key"))
    invocation.show(made, lambda _: [*lines, "The secret key is shown only now."])


@procedure(
    "imports start",
    click.Argument(["bucket"]),
    click.Option(["--from", "region"], required=True, help="A name for the other S3 server."),
    option("--source-bucket", "The bucket's name there, if it differs."),
    flag("--versions", "Copy all versions."),
    option("--limit", "Such as 20MiB/s.", default="0", metavar="RATE"),
    flag("--no-read-through", "Do not fetch objects that clients ask for."),
    click.Option(["--endpoint"], multiple=True, help="Its URL, if it is not a region here yet."),
    option("--access-key", "An access key at that endpoint."),
    _SECRET_FILE,
    option("--signing-region", "Its region; default us-east-1."),
    option("--addressing", "How it names buckets; default path."),
)
def start_import(bucket: str, region: str, **given: Any) -> None:
    """Copy a bucket from any S3 server. Clients can move at once."""
    if given["endpoint"]:
        _save_s3_region(region, given)
    order = {
        "bucket": bucket,
        "region": region,
        "source_bucket": given["source_bucket"] or bucket,
        "has_versions": given["versions"],
        "reads_through": not given["no_read_through"],
        "bytes_per_second": given["limit"],
    }
    job = invocation.api().send("POST", "/api/imports/", body=order)
    invocation.show(job, printing.field_lines)


def _save_s3_region(name: str, given: Mapping[str, Any]) -> None:
    if not given["secret_key_file"]:
        raise invocation.wrong_line(
            "Pass the secret key with --secret-key-file; use - to type it in."
        )
    region = {
        "access_key": given["access_key"],
        **{field: given[field] for field in ("signing_region", "addressing") if given.get(field)},
        "name": name,
        "kind": "s3",
        "endpoints": given["endpoint"],
        "secret_key": invocation.read_file(given["secret_key_file"]).strip(),
    }
    if any(known["name"] == name for known in invocation.all_pages("/api/regions/", {})):
        invocation.api().send("PATCH", f"/api/regions/{quote(name, safe='')}/", body=region)
    else:
        invocation.api().send("POST", "/api/regions/", body={**region, "creates_buckets": False})


def _import_step(step: str, text: str, *options: click.Option) -> Procedure:
    """Return the command `rs3gw imports STEP BUCKET`, with `text` as its help."""

    def run(bucket: str, *, wait: bool, **given: str | None) -> None:
        path = f"/api/imports/{quote(bucket, safe='')}/"
        body = {name: value for name, value in given.items() if value}
        with invocation.looking_for(bucket, listed_by="imports"):
            job = invocation.api().send("POST", f"{path}{step}/", body=body)
        if wait:
            job = invocation.wait(path, lambda now: now["state"] != "running" or now["advice"])
        invocation.show(job, printing.field_lines)

    run.__doc__ = text
    waits = flag("--wait", "Wait until the import ends or is paused.")
    return procedure(f"imports {step}", click.Argument(["bucket"]), waits, *options)(run)


@procedure(
    "rules preview",
    click.Argument(["bucket"]),
    click.Argument(["region"]),
    option("--filter", 'Such as {"prefix": "logs/"}.', default="{}", metavar="JSON"),
    option("--limit", "Such as 10MB/s.", default="0", metavar="RATE"),
    option("--prefix", "Only keys that start with this.", default=""),
    flag("--leave-mirror", "As if the bucket were taken out of its mirror; shows what that costs."),
)
def preview_rule(*, limit: str, prefix: str, leave_mirror: bool, **rule: Any) -> None:
    """Count what a rule would send. Nothing is saved or sent."""
    rule["filter"] = read_filter(rule["filter"], prefix)
    if leave_mirror:
        rule["leave_mirror"] = True
    body = {**rule, "bandwidth_bytes_per_second": limit}
    preview = invocation.api().send("POST", "/api/rules/preview", body=body)
    lines = shared_reports.rule_preview
    invocation.show(preview, lines, lambda found: lines(found, is_for_people=True))


def _parse_count(text: str) -> int:
    return max(1, typed_fields.COUNT.whole_number(text))


@procedure(
    "conflicts list",
    option("--bucket", "Only this bucket."),
    option("--prefix", "Only keys with this prefix."),
    option("--state", "Only those that are open, auto or resolved."),
    click.Option(["--limit"], type=_parse_count, help="Maximum number to list.", metavar="NUMBER"),
)
def list_conflicts(
    bucket: str = "", prefix: str = "", state: str = "", limit: int | None = None
) -> None:
    """List concurrent writes, newest first."""
    # Scripts with --url get all of them, and none for a bucket that does not exist.
    if invocation.reader() is not Reader.SCRIPT_WITH_URL:
        limit = limit or CONFLICTS_SHOWN
        if bucket:
            invocation.api().send("GET", f"/api/buckets/{quote(bucket, safe='')}/")
    given = {"bucket__name": bucket, "key__startswith": prefix, "state": state, "limit": limit}
    found = invocation.all_pages("/api/conflicts/", {k: v for k, v in given.items() if v})
    more = ["There may be more: rs3gw conflicts list --limit NUMBER"] if len(found) == limit else []
    invocation.show(
        found,
        lambda rows: printing.table(rows, ("identity", "bucket", "key", "state", "strategy")),
        lambda rows: [*VIEWS["conflicts"](rows), *more],
    )


@procedure(
    "conflicts resolve",
    click.Argument(["conflict"], default=""),
    option("--keep", "A write, or a rule such as largest.", default="newest"),
    option("--others-to", "An unused key for the other version."),
    option("--bucket", "All conflicts in this bucket that wait."),
    option("--prefix", "Only keys with this prefix."),
    option("--limit", "Maximum number to decide.", default="100"),
)
def resolve_conflicts(conflict: str, keep: str, others_to: str, **many: str) -> None:
    """Decide one conflict, or many in a bucket."""
    if bool(conflict) == bool(many["bucket"]):
        raise invocation.wrong_line("Name one conflict, or a bucket with --bucket.")
    if conflict:
        path, body = f"{quote(conflict, safe='')}/keep", {"write": keep, "others_to": others_to}
    else:
        path, body = "settle", {**many, "rule": keep}
    with invocation.looking_for(conflict, listed_by="conflicts"):
        response = invocation.api().send("POST", f"/api/conflicts/{path}/", body=body)
    invocation.show(response, printing.field_lines)
    if response.get("failed"):
        click.get_current_context().exit(1)


COMMANDS = (
    create_user,
    start_import,
    _import_step("pause", "Pause an import."),
    _import_step("resume", "Resume an import."),
    _import_step("cancel", "Cancel an import."),
    _import_step("finish", "Copy the last changes and finish.", _DELETES),
    preview_rule,
    procedure("conflicts")(list_conflicts.function),
    list_conflicts,
    resolve_conflicts,
)
