"""Alert rules that were added, or that differ from their defaults.

Mutes are not part of the configuration.
"""

from rs3gw.alerts import selectors, services
from rs3gw.alerts.core.rules import Rule, Severity, check, make_rule
from rs3gw.config.core.document import Fields, Kind
from rs3gw.config.sections.section import Order, Section

_SAME = -1
_DEFAULTS = {
    "title": "",
    "measure": "",
    "threshold": 0,
    # By default, an alert ends at its threshold.
    "clears_at": _SAME,
    "for_seconds": 300,
    "severity": str(Severity.WARNING),
    "repeat_seconds": 86_400,
    "is_enabled": True,
    "channels": [],
}


def _rule(name: str, fields: Fields, muted_until: float = 0.0) -> Rule:
    if fields["severity"] not in set(Severity):
        raise ValueError(f"severity must be one of {', '.join(Severity)}")
    if not all(isinstance(channel, str) for channel in fields["channels"]):
        raise ValueError("channels must be a list of names")
    clears_at = None if fields["clears_at"] == _SAME else fields["clears_at"]
    return make_rule(name, {**fields, "clears_at": clears_at, "muted_until": muted_until})


def _fields_of(rule: Rule) -> Fields:
    """Return a rule's fields. Measurements are whole numbers, so limits are too."""
    whole = ("threshold", "clears_at", "for_seconds", "repeat_seconds")
    return {
        **{name: getattr(rule, name) for name in _DEFAULTS},
        **{name: int(getattr(rule, name)) for name in whole},
        "severity": str(rule.severity),
        "channels": list(rule.channels),
    }


def _check(name: str, fields: Fields) -> Fields:
    rule = _rule(name, fields)
    check(rule)
    return _fields_of(rule)


def _read() -> dict[str, Fields]:
    return {rule.name: _fields_of(rule) for rule in selectors.changed_rules()}


def _save(order: Order) -> None:
    name = order.change.name
    muted = {rule.name: rule.muted_until for rule in selectors.changed_rules()}
    rule = _rule(name, order.change.after, muted.get(name, 0.0))
    services.save_rule(rule, author=order.author)


def _remove(order: Order) -> None:
    services.delete_rule(order.change.name, author=order.author)


ALERT_RULES = Section(
    kind=Kind(section="alert_rules", noun="alert rule", defaults=_DEFAULTS, check=_check),
    right="alerts.change_alertrule",
    read=_read,
    save=_save,
    remove=_remove,
)
