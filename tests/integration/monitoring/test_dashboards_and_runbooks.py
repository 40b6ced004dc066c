"""Alerts and dashboards use only exported metrics, and every alert has a runbook."""

import re
from importlib import import_module

from django.test import Client

from tests.helpers.monitoring import ROOT, alerts, dashboard_expressions, metrics_in


def test_alerts_and_dashboards_use_only_exported_metrics(node, settings):
    # What the web process counts is there once it has loaded what counts.
    for name in (
        "rs3gw.s3.request_counters",
        "replication.repair.read_repair",
        "replication.log.peer_views",
    ):
        import_module(name)
    settings.RS3GW_METRICS_TOKEN = "scrape me"
    page = Client(headers={"Authorization": "Bearer scrape me"}).get("/metrics").content.decode()
    there = {"up", *re.findall(r"^# TYPE (\S+)", page, re.MULTILINE)}
    there |= {
        f"{name}_bucket" for name in re.findall(r"^# TYPE (\S+) histogram$", page, re.MULTILINE)
    }

    for expression in [*dashboard_expressions(), *(rule["expr"] for rule in alerts())]:
        assert metrics_in(expression)
        assert metrics_in(expression) - there == set(), expression


def test_every_alert_has_a_runbook_section():
    page = (ROOT / "docs" / "alerts.md").read_text(encoding="utf-8")
    names = [rule["alert"] for rule in alerts()]

    assert sorted(re.findall(r"^### (\w+)$", page, re.MULTILINE)) == sorted(names)
    for rule in alerts():
        assert rule["annotations"]["runbook"] == f"docs/alerts.md#{rule['alert'].lower()}"
        assert rule["labels"]["severity"] in {"critical", "warning", "info"}
