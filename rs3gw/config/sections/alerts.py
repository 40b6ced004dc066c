"""Alert rules that were added, or that differ from their defaults.

Mutes are not part of the configuration.
"""

from rs3gw.alerts import selectors, services
from rs3gw.alerts.api.serializers import AlertRuleSerializer
from rs3gw.alerts.core.alert_rules import Rule, make_rule, validate_rule
from rs3gw.conditions.core.condition import Severity
from rs3gw.config.core.document import Fields, SectionSchema
from rs3gw.config.core.plan import Change
from rs3gw.config.sections.section import Section, rest_defaults

# By default, an alert ends at its threshold.
_AT_THRESHOLD = -1
_DEFAULTS = rest_defaults(AlertRuleSerializer) | {"clears_at": _AT_THRESHOLD}


def _rule_from_fields(name: str, fields: Fields, muted_until: float = 0.0) -> Rule:
    if fields["severity"] not in set(Severity):
        raise ValueError(f"severity must be one of {', '.join(Severity)}")
    if not all(isinstance(channel, str) for channel in fields["channels"]):
        raise ValueError("channels must be a list of names")
    clears_at = None if fields["clears_at"] == _AT_THRESHOLD else fields["clears_at"]
    return make_rule(name, {**fields, "clears_at": clears_at, "muted_until": muted_until})


def _fields_of(rule: Rule) -> Fields:
    """Return a rule's fields. Measurements are whole numbers, so limits are too."""
    whole = ("threshold", "clears_at", "for_seconds", "repeat_seconds")
    return {
        **{name: getattr(rule, name) for name in _DEFAULTS},
        **{name: int(getattr(rule, name)) for name in whole},
        # It then follows a threshold that a file changes.
        **({"clears_at": _AT_THRESHOLD} if rule.clears_at == rule.threshold else {}),
        "severity": str(rule.severity),
        "channels": list(rule.channels),
    }


def _validate_fields(name: str, fields: Fields) -> Fields:
    rule = _rule_from_fields(name, fields)
    validate_rule(rule)
    return _fields_of(rule)


def _save(change: Change, author: str) -> None:
    muted = {rule.name: rule.muted_until for rule in selectors.stored_rules()}
    services.save_rule(
        _rule_from_fields(change.name, change.after, muted.get(change.name, 0.0)), author=author
    )


ALERT_RULES = Section(
    kind=SectionSchema(
        section="alert_rules", noun="alert rule", defaults=_DEFAULTS, check=_validate_fields
    ),
    permission="alerts.change_alertrule",
    read=lambda: {rule.name: _fields_of(rule) for rule in selectors.stored_rules()},
    save=_save,
    remove=lambda name, author: services.delete_rule(name, author=author),
)
