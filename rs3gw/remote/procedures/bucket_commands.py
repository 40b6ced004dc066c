"""Commands that create users, import buckets, preview rules and decide conflicts."""

from collections.abc import Mapping
from typing import Any, BinaryIO
from urllib.parse import quote

import click

from rs3gw.common.json_text import read_json
from rs3gw.remote import for_people, invocation, printing, shared_reports
from rs3gw.remote.client import RemoteError
from rs3gw.remote.declaring import flag, option, procedure
from rs3gw.remote.terminal_views import VIEWS

_SECRET_FILE = click.Option(
    ["--secret-key-file"], type=click.File("rb"), help="Its secret key; - for standard input."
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
    option("--signing-region", "Its region; default us-east-1.", default="us-east-1"),
    option("--addressing", "How it names buckets; default path.", default="path"),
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
    invocation.show(job, printing.field_lines, VIEWS["imports start"])


def _save_s3_region(name: str, given: Mapping[str, Any]) -> None:
    if not given["secret_key_file"]:
        raise click.UsageError("Pass the secret key with --secret-key-file; use - to type it in.")
    region = {
        **{field: given[field] for field in ("access_key", "signing_region", "addressing")},
        "name": name,
        "kind": "s3",
        "endpoints": given["endpoint"],
        "secret_key": invocation.read_file(given["secret_key_file"]).strip(),
    }
    if any(known["name"] == name for known in invocation.all_pages("/api/regions/", {})):
        invocation.api().send("PATCH", f"/api/regions/{quote(name, safe='')}/", body=region)
    else:
        invocation.api().send("POST", "/api/regions/", body={**region, "creates_buckets": False})


@procedure(
    "imports finish",
    click.Argument(["bucket"]),
    flag("--wait", "Wait until the import ends or is paused."),
)
def finish_import(bucket: str, *, wait: bool) -> None:
    """Copy the last changes and finish."""
    path = f"/api/imports/{quote(bucket, safe='')}/"
    job = invocation.api().send("POST", f"{path}finish/", body={})
    if wait:
        job = invocation.wait(path, lambda now: now["state"] != "running" or bool(now["advice"]))
    invocation.show(job, printing.field_lines, VIEWS["imports finish"])


@procedure(
    "rules preview",
    click.Argument(["bucket"]),
    click.Argument(["region"]),
    option(
        "--filter", 'Such as {"prefix": "logs/"}.', default="{}", type=read_json, metavar="JSON"
    ),
    option("--limit", "Such as 10MB/s.", default="0", metavar="RATE"),
)
def preview_rule(limit: str, **rule: Any) -> None:
    """Count what a rule would send. Nothing is saved or sent."""
    body = {**rule, "bandwidth_bytes_per_second": limit}
    preview = invocation.api().send("POST", "/api/rules/preview", body=body)
    invocation.show(preview, shared_reports.rule_preview)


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
        raise click.UsageError("Name one conflict, or a bucket with --bucket.")
    if conflict:
        path, body = f"{quote(conflict, safe='')}/keep", {"write": keep, "others_to": others_to}
    else:
        path, body = "settle", {**many, "rule": keep}
    response = invocation.api().send("POST", f"/api/conflicts/{path}/", body=body)
    view = VIEWS["conflicts show"] if conflict else for_people.details
    invocation.show(response, printing.field_lines, view)
    if response.get("failed"):
        click.get_current_context().exit(1)


COMMANDS = (create_user, start_import, finish_import, preview_rule, resolve_conflicts)
