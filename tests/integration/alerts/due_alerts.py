"""Which alerts a node would send if its present state lasted."""

from rs3gw.alerts import measuring, selectors


def due_alerts():
    values = measuring.measure_all()
    return {
        rule.name
        for rule in selectors.rules()
        for (measure, _), value in values.items()
        if measure == rule.measure and value > rule.threshold
    }
