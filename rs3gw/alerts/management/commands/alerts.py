"""`rs3gw alerts`: shows alerts and rules, mutes a rule, tests a channel."""

import argparse
from typing import Any

from django.core.management.base import CommandError

from rs3gw.alerts import selectors, services
from rs3gw.alerts.selectors import RuleState
from rs3gw.common.management_command import AUTHOR, ReportCommand, table
from rs3gw.common.typed_arguments import Number, add_json_to_subcommands
from rs3gw.common.typed_fields import SETTING_SECONDS

COLUMNS = ("RULE", "STATE", "NOW", "ABOUT", "FIRES", "LAST 7 DAYS")
ACTIONS = {
    "mute": ("RULE", "send no notifications of a rule for a while"),
    "unmute": ("RULE", "send notifications of a rule again"),
    "test": ("CHANNEL", "send a test to a channel"),
}


class Command(ReportCommand):
    help = "Show alerts and rules; mute a rule, or test a channel."

    def add_arguments(self, parser: argparse.ArgumentParser) -> None:
        duration = Number(SETTING_SECONDS, is_whole=False)
        actions = parser.add_subparsers(dest="action")
        shorthand = parser.add_mutually_exclusive_group()
        for name, (what, text) in ACTIONS.items():
            actions.add_parser(name, help=text).add_argument("name", metavar=what)
            shorthand.add_argument(f"--{name}", metavar=what, help=f"the same as `{name} {what}`")
        mute = actions.choices["mute"]
        mute.add_argument(
            "seconds", nargs="?", type=duration, metavar="DURATION", help="such as 8h; default 1h"
        )
        for each, default in ((parser, services.MUTE_SECONDS_DEFAULT), (mute, argparse.SUPPRESS)):
            each.add_argument(
                "--for", dest="span", type=duration, default=default, help="duration of the mute"
            )
        add_json_to_subcommands(parser, actions.choices.values())

    def handle(self, *args: Any, **options: Any) -> None:
        self._run_action(options)
        rules = selectors.rules()
        firing = selectors.firing_alerts(rules)
        states = selectors.rule_states(rules, firing)
        alerts = [{"rule": one.rule.name, "text": one.text, "since": one.since} for one in firing]
        lines = [f"{one.rule.severity}: {one.text}, since {one.since:%F %T}" for one in firing]
        lines += table(COLUMNS, map(_table_row, states))
        self.show({"firing": alerts, "rules": [_as_json(state) for state in states]}, lines)

    def _run_action(self, options: dict[str, Any]) -> None:
        if options["action"]:
            options = {**options, options["action"]: options["name"]}
        if options["mute"]:
            seconds = options.get("seconds")
            if seconds is None and options["span"] <= 0:
                raise CommandError("--for takes a duration such as 30m, 8h or 2d.")
            services.mute(
                options["mute"],
                seconds=options["span"] if seconds is None else seconds,
                author=AUTHOR,
            )
        elif options["unmute"]:
            services.mute(options["unmute"], seconds=0, author=AUTHOR)
        elif options["test"]:
            services.test_channel(options["test"])


def _table_row(state: RuleState) -> tuple[str, ...]:
    muted = " (muted)" if state.muted_until else ""
    status = state.state[0].lower() + muted
    times = str(state.fired) if state.fired else "-"
    name, fires = state.rule.name, state.rule.condition
    return name, status, state.value_text, state.about or "-", fires, times


def _as_json(state: RuleState) -> dict[str, object]:
    return {
        "name": state.rule.name,
        "state": state.state[0].lower(),
        "muted_until": state.muted_until,
        "measure": state.rule.measure,
        "value": state.value,
        "about": state.about,
        "threshold": state.rule.threshold,
        "fired": state.fired,
    }
