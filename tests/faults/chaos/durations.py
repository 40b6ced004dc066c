"""How long the phases of a scenario last."""

CALM_SECONDS, FAULT_SECONDS = 1.0, 3.0
