"""The alerts and dashboards that come with the product, and the expressions in them."""

import json
import re
from pathlib import Path

import yaml

ROOT = Path(__file__).resolve().parents[2]
RULES = ROOT / "docker" / "prometheus" / "alerts.yml"
DASHBOARDS = sorted((ROOT / "docker" / "grafana" / "dashboards").glob("*.json"))
# Names before a selector or a range, or alone; functions and labels are followed by other signs.
_METRIC = re.compile(r"\b(up|(?:rs3gw|process|python|django)_[a-z0-9_]+)\b(?!\s*\()")


def alerts():
    """Return all rules of the alerts."""
    groups = yaml.safe_load(RULES.read_text(encoding="utf-8"))["groups"]
    return [rule for group in groups for rule in group["rules"]]


def dashboard_expressions():
    """Return the expressions of all panels, with values for the variables in them."""
    panels = [panel for path in DASHBOARDS for panel in json.loads(path.read_text())["panels"]]
    found = [target["expr"] for panel in panels for target in panel.get("targets", [])]
    return [re.sub(r"\$(region|node)", ".*", e).replace("$__rate_interval", "5m") for e in found]


def metrics_in(expression):
    """Return the names of the metrics that an expression asks for."""
    return set(_METRIC.findall(expression))
