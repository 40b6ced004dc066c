"""`rs3gw alerts`: shows alerts and rules, mutes a rule, tests a channel."""

import argparse
from collections.abc import Iterable
from typing import Any

from django.core.management.base import CommandError

from rs3gw.alerts import selectors, services
from rs3gw.alerts.selectors import RuleState
from rs3gw.common import terminal
from rs3gw.common.management_command import AUTHOR, ReportCommand, table
from rs3gw.common.typed_arguments import Number
from rs3gw.common.typed_fields import SETTING_SECONDS
from rs3gw.remote import node_parsers, terminal_views

COLUMNS = ("RULE", "STATE", "NOW", "ABOUT", "FIRES", "LAST 7 DAYS")


class Command(ReportCommand):
    help = node_parsers.help_of("alerts")

    def add_arguments(self, parser: argparse.ArgumentParser) -> None:
        duration = Number(SETTING_SECONDS, is_whole=False)
        span: dict[str, Any] = {"dest": "span", "type": duration}
        readings = {"seconds": {"type": duration}, "for": {**span, "default": argparse.SUPPRESS}}
        shorthand = parser.add_mutually_exclusive_group()
        for name in node_parsers.add_steps(parser, "alerts", readings):
            shorthand.add_argument(f"--{name}", metavar="NAME", help=f"the same as `{name} NAME`")
        parser.add_argument("--for", **span, default=services.MUTE_SECONDS_DEFAULT)

    def handle(self, *args: Any, **options: Any) -> None:
        self._run_action(options)
        rules = selectors.rules()
        firing = selectors.firing_alerts(rules)
        states = selectors.rule_states(rules, firing)
        if terminal.is_terminal() and not self.is_json:
            self.progress(*_for_people(options, {"firing": firing, "rules": states}))
            return
        alerts = [{"rule": one.rule.name, "text": one.text, "since": one.since} for one in firing]
        lines = [f"{one.rule.severity}: {one.text}, since {one.since:%F %T}" for one in firing]
        lines += table(COLUMNS, map(_table_row, states))
        self.show({"firing": alerts, "rules": [_as_json(state) for state in states]}, lines)

    def _run_action(self, options: dict[str, Any]) -> None:
        if options["step"]:
            options = {**options, options["step"]: options["name"]}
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


def _for_people(options: dict[str, Any], found: dict[str, Any]) -> Iterable[str]:
    """Return what the same line prints with `--url`."""
    from rs3gw.alerts.api.serializers import AlertsSerializer

    response = AlertsSerializer(found).data
    step = options["step"] or next(filter(options.get, ("mute", "unmute", "test")), "")
    if not step:
        return terminal_views.VIEWS["alerts"](response)
    name = options.get("name") or options[step]
    rule = next((rule for rule in response["rules"] if rule["name"] == name), None)
    return terminal_views.VIEWS[f"alerts {step}"](rule)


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
