"""`rs3gw alerts`: shows alerts and rules, mutes a rule, tests a channel."""

import argparse
from typing import Any

from django.core.management.base import CommandError

from rs3gw.alerts import selectors, services
from rs3gw.alerts.selectors import RuleState
from rs3gw.common.environment.env import parse_duration
from rs3gw.common.management_command import AUTHOR, ReportCommand, add_json, table

COLUMNS = ("RULE", "STATE", "NOW", "ABOUT", "FIRES", "LAST 7 DAYS")


class Command(ReportCommand):
    help = "Show alerts and rules; mute a rule, or test a channel."

    def add_arguments(self, parser: argparse.ArgumentParser) -> None:
        step = parser.add_mutually_exclusive_group()
        step.add_argument(
            "--mute", metavar="RULE", help="send no notifications of this rule for a while"
        )
        step.add_argument("--unmute", metavar="RULE", help="send notifications of this rule again")
        step.add_argument("--test", metavar="CHANNEL", help="send a test to this channel")
        parser.add_argument(
            "--for", dest="span", default="1h", help="duration of the mute; default 1h"
        )
        add_json(parser)

    def handle(self, *args: Any, **options: Any) -> None:
        self._act(options)
        rules = selectors.rules()
        firing = selectors.firing(rules)
        states = selectors.states(rules, firing)
        alerts = [{"rule": one.rule.name, "text": one.text, "since": one.since} for one in firing]
        lines = [f"{one.rule.severity}: {one.text}, since {one.since:%F %T}" for one in firing]
        lines += table(COLUMNS, map(_cells, states))
        self.show({"firing": alerts, "rules": [_as_json(state) for state in states]}, lines)

    def _act(self, options: dict[str, Any]) -> None:
        seconds = parse_duration(options["span"])
        if options["mute"]:
            if not seconds:
                raise CommandError("--for takes a duration such as 30m, 8h or 2d.")
            services.mute(options["mute"], seconds=seconds, author=AUTHOR)
        elif options["unmute"]:
            services.mute(options["unmute"], seconds=0, author=AUTHOR)
        elif options["test"]:
            services.test_channel(options["test"])


def _cells(state: RuleState) -> tuple[str, ...]:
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
