"""Prometheus understands the alerts and dashboards, and the alerts fire when they should."""

import subprocess

import yaml

from tests.helpers.monitoring import RULES, dashboard_expressions
from tests.helpers.programs import program


def promtool(*arguments):
    """Run Prometheus's checker."""
    command = [program("promtool"), *map(str, arguments)]
    done = subprocess.run(command, capture_output=True, text=True)
    return done.returncode, done.stdout + done.stderr


def test_alerts_fire_only_for_matching_faults():
    assert promtool("check", "rules", RULES)[0] == 0
    status, said = promtool("test", "rules", RULES.with_name("alerts.test.yml"))

    assert status == 0, said


def test_dashboard_queries_are_valid(tmp_path):
    rules = [
        {"record": f"panel:{number}", "expr": expression}
        for number, expression in enumerate(dashboard_expressions())
    ]
    path = tmp_path / "dashboards.yml"
    path.write_text(yaml.safe_dump({"groups": [{"name": "dashboards", "rules": rules}]}))
    status, said = promtool("check", "rules", path)

    assert rules
    assert status == 0, said
