"""Finds the node's address and the API token in options, files and the environment."""

from pathlib import Path

import click

from rs3gw.common import env
from rs3gw.remote.client import Client, RemoteError
from rs3gw.remote.operations import URL


def make_client(*, needs_token: bool = True, seconds: float = 60) -> Client:
    given = click.get_current_context().find_root().ensure_object(dict)
    url = given.get("url") or env.raw(URL)
    if not url:
        raise click.UsageError(f"Say which node: --url https://node:9000, or set {URL}.")
    token: str | None = ""
    if needs_token:
        token = given.get("token") or _token_in(given.get("token_file")) or env.raw("RS3GW_TOKEN")
        if not token:
            raise click.UsageError("Set RS3GW_TOKEN_FILE; `rs3gw login` puts a token there.")
    return Client(
        url,
        token=token or "",
        ca_file=given.get("ca_file", ""),
        timeout_seconds=given.get("timeout", seconds),
    )


def _token_in(file: str | None) -> str:
    try:
        return Path(file).read_text(encoding="utf-8").strip() if file else ""
    except (OSError, UnicodeDecodeError) as error:
        raise RemoteError(f"The token file cannot be read: {error}") from None
