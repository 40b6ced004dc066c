"""Selects the events for each remote region, and sends them there."""
