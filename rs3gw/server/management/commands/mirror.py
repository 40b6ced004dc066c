"""Let another region keep a copy of everything."""

import argparse
from dataclasses import asdict, replace
from typing import Any

from replication.regions.agreed.mirror_terms import WRITES_BOTH, WRITES_MAIN
from replication.regions.connections.pairing import EXPIRES_SECONDS
from replication.regions.mirrors import mirror_steps, progress, setting_checks
from replication.regions.mirrors.api import MirrorSerializer
from rs3gw.common.management_command import AUTHOR, ReportCommand, read_secret
from rs3gw.common.typed_arguments import Number
from rs3gw.common.typed_fields import SECONDS
from rs3gw.remote import node_parsers, printing, terminal_views

TERMS = ("include", "exclude", "writes")


def _split_patterns(text: str) -> list[str]:
    return [pattern.strip() for pattern in text.split(",") if pattern.strip()]


READINGS: node_parsers.Readings = {
    "include": {"type": _split_patterns, "default": None},
    "exclude": {"type": _split_patterns, "default": None},
    "writes": {"choices": [WRITES_MAIN, WRITES_BOTH], "default": None},
    "expires_seconds": {"type": Number(SECONDS), "default": EXPIRES_SECONDS},
}


class Command(ReportCommand):
    help = node_parsers.help_of("mirror")

    def add_arguments(self, parser: argparse.ArgumentParser) -> None:
        node_parsers.add_steps(parser, "mirror", READINGS)

    def handle(self, *args: Any, **options: Any) -> None:
        step, region = options["step"], options.get("region", "")
        terms = {name: options[name] for name in TERMS if options.get(name) is not None}
        if step is None:
            found = MirrorSerializer(progress.statuses(), many=True).data
            listed = {"count": len(found), "results": found}
            self.show(listed, printing.mirrors(listed))
        elif step == "invite":
            invitation = mirror_steps.invite(
                mirror_steps.checked_terms(**terms),
                author=AUTHOR,
                expires_seconds=options["expires_seconds"],
            )
            made = asdict(invitation)
            self.show(
                made,
                terminal_views.or_piped("mirror invite", made, printing.mirror_invitation(made)),
            )
        elif step in ("decline", "end"):
            action = mirror_steps.decline if step == "decline" else mirror_steps.end
            problem = action(region, author=AUTHOR)
            self.show({"problem": problem}, [f"Done. {problem}".strip()])
        elif step == "compare":
            compared = asdict(setting_checks.compare(region))
            self.show(compared, printing.mirror_differences(compared))
        elif step == "send-again":
            sent = setting_checks.resend_differing_settings(region, author=AUTHOR)
            self.show(asdict(sent), [f"Settings sent again: {sent.sent}."])
        elif step == "join":
            token = read_secret("-") if options["token"] == "-" else options["token"]  # noqa: S105
            self._show_mirror(mirror_steps.join(token, author=AUTHOR))
        else:
            self._show_mirror(region, _run_subcommand(step, region, terms, options))

    def _show_mirror(self, region: str, warning: str = "") -> None:
        status = progress.status_of(region)
        data = MirrorSerializer(replace(status, problem=warning or status.problem)).data
        self.show(data, printing.mirror(data))


def _run_subcommand(step: str, region: str, terms: dict[str, Any], options: dict[str, Any]) -> str:
    """Take a step that leaves a mirror or offer to show; return its warning."""
    match step:
        case "offer":
            return mirror_steps.offer(region, mirror_steps.checked_terms(**terms), author=AUTHOR)
        case "accept":
            return mirror_steps.accept(region, offer_id=options["offer_id"], author=AUTHOR)
        case "change":
            return mirror_steps.change(region, **terms, author=AUTHOR)
        case "leave-out":
            return mirror_steps.exclude_bucket(region, options["bucket"], author=AUTHOR)
    return ""
