"""`rs3gw join_token`: creates join tokens, and approves or refuses the nodes that use them."""

import argparse
from typing import Any

from cluster.models import JoinToken
from cluster.services import join_tokens
from rs3gw.common.management_command import ReportCommand, add_json_option, table
from rs3gw.common.typed_arguments import Number
from rs3gw.common.typed_fields import SETTING_SECONDS

AUTHOR = "rs3gw join_token"
COLUMNS = ("TOKEN", "STATE", "NODE", "ADDRESS", "FINGERPRINT", "EXPIRES", "MADE BY")
STEPS = {"revoke": join_tokens.revoke, "approve": join_tokens.approve, "refuse": join_tokens.refuse}


class Command(ReportCommand):
    help = (
        "Create, list and revoke join tokens; approve or refuse the nodes that are waiting to join."
    )

    def add_arguments(self, parser: argparse.ArgumentParser) -> None:
        actions = parser.add_subparsers(dest="action", required=True)
        create = actions.add_parser("create", help="create a token for one new node")
        create.add_argument(
            "--expires",
            type=Number(SETTING_SECONDS, is_whole=False),
            default="24h",
            help="1m to 30d; default 24h",
        )
        create.add_argument(
            "--approved", action="store_true", help="let the node join without approval"
        )
        add_json_option(create)
        add_json_option(actions.add_parser("list", help="show the tokens and the waiting nodes"))
        for name, help_text in (
            ("approve", "approve the node that asked to join with a token"),
            ("refuse", "refuse the node that asked to join with a token"),
            ("revoke", "revoke a token"),
        ):
            actions.add_parser(name, help=help_text).add_argument("token_id", metavar="TOKEN")

    def handle(self, *args: Any, **options: Any) -> None:
        action = options["action"]
        if action == "create":
            self._create(options)
        elif action == "list":
            rows = [_cells(row) for row in JoinToken.objects.all()]
            names = [column.lower().replace(" ", "_") for column in COLUMNS]
            self.show([dict(zip(names, row, strict=True)) for row in rows], table(COLUMNS, rows))
        else:
            row = STEPS[action](options["token_id"], author=AUTHOR)
            of_node = f" of {row.node_id}" if row.node_id else ""
            self.stdout.write(f"The token {row.token_id}{of_node} is {row.state}.")

    def _create(self, options: dict[str, Any]) -> None:
        row, text = join_tokens.create(
            lifetime_seconds=options["expires"], is_preapproved=options["approved"], author=AUTHOR
        )
        lines = [
            f"token    {text}   (shown only now)",
            f"expires  {row.expires_at:%Y-%m-%d %H:%M} UTC",
            f"Run on the new node:\n  {join_tokens.join_command(text)}",
        ]
        self.show({"token_id": row.token_id, "token": text, "expires_at": row.expires_at}, lines)


def _cells(row: JoinToken) -> tuple[str, ...]:
    expires = f"{row.expires_at:%Y-%m-%d %H:%M}"
    state = join_tokens.display_state(row)
    return row.token_id, state, row.node_id, row.address, row.fingerprint, expires, row.created_by
