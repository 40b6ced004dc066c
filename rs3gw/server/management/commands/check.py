"""`manage.py check`: runs Django's checks, and shows what a start or an upgrade would do.

A start collects facts about the node's folders and database (the evidence), and decides from them
whether to create, upgrade, recover or serve the node, or to refuse (the verdict). This command runs
those two steps, and prints the result without carrying it out.
"""

import io
from typing import Any

from django.conf import settings
from django.core.management.base import CommandParser, OutputWrapper
from django.core.management.commands.check import Command as DjangosCheck

from replication.regions.core.region_checks import Verdict as CheckResult
from replication.regions.core.region_checks import worst_verdict as worst_result
from rs3gw.command_line.shared_reports import region_checks as format_checks
from rs3gw.common.management_command import ReportCommand, add_json_option
from rs3gw.server import upgrade
from rs3gw.server.tls import Certificate
from rs3gw.start import gathering
from rs3gw.start.core import report
from rs3gw.start.core.evidence import Contents, Evidence, StartCommand
from rs3gw.start.core.start_reasons import CLUSTER_INCOMPLETE, NO_KEY
from rs3gw.start.core.verdict import Action, Verdict, decide


class Command(ReportCommand, DjangosCheck):
    # `ReportCommand` adds `is_json`, and `show(value, lines)`, which prints the value with `--json`
    # and otherwise the lines.
    help = (
        "Check the settings, and show the node's stores and what a start would do with them. With "
        "--upgrade, show how this release would migrate the node's data. The status is 1 if the "
        "start would be refused, or the node should not be upgraded now. Nothing is changed."
    )
    # Other commands mark a data directory that turns out to be a copy. This one must not write.
    changes_nothing = True

    def add_arguments(self, parser: CommandParser) -> None:
        DjangosCheck.add_arguments(self, parser)
        parser.add_argument("--upgrade", action="store_true", help="what an upgrade would do")
        add_json_option(parser)

    def execute(self, *args: Any, **options: Any) -> Any:
        """Run the command without the checks that Django runs before every command."""
        # `handle` runs all checks, so their warnings would be printed twice.
        return super().execute(*args, **options | {"skip_checks": True})

    def handle(self, *app_labels: Any, **options: Any) -> None:
        """Show the upgrade, or else run Django's checks and show the verdict of a start."""
        if options["upgrade"]:
            self._show_upgrade()
            return
        real_stdout = self.stdout
        if self.is_json:
            # Discard Django's summary, which is not JSON. Its findings still go to standard error.
            self.stdout = OutputWrapper(io.StringIO())
        super().handle(*app_labels, **options)
        self.stdout = real_stdout
        if settings.RS3GW_TLS_CERT:
            # Loading the certificate raises an error if its files cannot be used.
            Certificate(settings.RS3GW_TLS_CERT, settings.RS3GW_TLS_KEY)
        # Show the start only for a plain `check` from the command line. Test runners call this
        # command too, before there is a database.
        is_plain_check = not (app_labels or options["tags"] or options["list_tags"])
        if is_plain_check and self.is_from_command_line:
            self._show_start()

    def _show_start(self) -> None:
        """Print the evidence and the verdict of a start; exit with 1 if it would be refused."""
        evidence = gathering.gather(_likely_start_command())
        verdict = decide(evidence)
        facts = [
            *report.facts(evidence),
            *(("warning", text) for text in report.warnings(evidence)),
        ]
        evidence_lines = [f"{name}: {text}" for name, text in facts]
        json_value = {
            "evidence": evidence_lines,
            "verdict": verdict.action,
            "reason": verdict.reason,
        }
        # The holder is the process that has locked the data directory.
        is_running = bool(evidence.data_dir.holder)
        printed = ["", *evidence_lines, ""]
        if is_running:
            printed.append("The node is running, so this is what a second start would do.")
        printed.append(f"verdict: {verdict.action}. {verdict.reason}")
        self.show(json_value, printed)
        if verdict.action is Action.REFUSE and not _is_refusal_excused(evidence, verdict):
            raise SystemExit(1)

    def _show_upgrade(self) -> None:
        """Print the checks before an upgrade; exit with 1 if the node should not be upgraded."""
        checks = [check.to_json() for check in upgrade.checks()]
        # The JSON of a check calls its result "verdict". That is not the verdict of a start.
        is_safe = worst_result(check["verdict"] for check in checks) is not CheckResult.FAILED
        advice = "can be upgraded now" if is_safe else "should not be upgraded now"
        lines = [*format_checks(checks), f"\nThis node {advice}. Nothing was changed."]
        self.show({"is_safe": is_safe, "checks": checks}, lines)
        if not is_safe:
            raise SystemExit(1)


def _likely_start_command() -> StartCommand:
    """Return the command that probably starts this node: `rs3gw server` or `rs3gw serve --init`.

    The verdict depends on it, because only `server` may recover a lost database from the drives.
    """
    # `rs3gw server DRIVES` puts the data directory on one of the drives for objects.
    is_on_drives = str(settings.RS3GW_DATA_DIR) in settings.RS3GW_BODY_DIRS
    return StartCommand.SERVE_DRIVES if is_on_drives else StartCommand.CREATE_AND_SERVE


def _is_refusal_excused(evidence: Evidence, verdict: Verdict) -> bool:
    """Return whether the command succeeds although the start would be refused.

    Scripts check settings on machines that have neither the database nor the secrets. So any
    refusal is excused if the database cannot be used. A refusal for a missing secret key or cluster
    secret is excused if the machine has no secret key.
    """
    database = evidence.database
    # `UNKNOWN` without a `problem` means only that the database was not looked at.
    is_database_unusable = database.contents is Contents.UNKNOWN and bool(database.problem)
    # A machine that has the secret key is a real node, which must have the cluster secret too.
    has_secret_key = evidence.settings.has_key
    is_refused_for_secret = verdict.reason in {NO_KEY, CLUSTER_INCOMPLETE}
    return is_database_unusable or (is_refused_for_secret and not has_secret_key)
