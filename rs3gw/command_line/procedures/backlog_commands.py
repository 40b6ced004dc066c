"""The command that gives up what a rule has not delivered."""

from urllib.parse import quote

import click

from rs3gw.command_line import invocation
from rs3gw.command_line.declaring import YES, procedure
from rs3gw.command_line.printing import format_cell
from rs3gw.common.units import format_bytes


@procedure("rules give-up", click.Argument(["name"]), YES)
def give_up(name: str, *, yes: bool) -> None:
    """Give up what a rule has not delivered.

    The rule then skips all objects that exist now, and no expiry waits for it any more.
    """
    api, path = invocation.api(), f"/api/rules/{quote(name, safe='')}/"
    status = api.send("GET", f"{path}undelivered/", query={"limit": "1"})["status"]
    amount = f"{status['objects']:,} objects and changes, {format_bytes(status['size_bytes'])}"
    if not yes:
        lines = [f"{name} has not delivered {amount}."]
        if deleted := status["deleted_versions"]:
            lines.append(f"Deleted versions among them, which are erased for good: {deleted:,}.")
        invocation.tell(map(format_cell, lines), is_warning=True)
        invocation.ask("They will not be copied, and may expire here. Give them up?")
    left = api.send("POST", f"{path}give-up/", body={"objects": status["objects"]})
    invocation.show(left, lambda _: [f"Gave up {amount}. The rule copies only later changes."])


COMMANDS = (give_up,)
