"""REST API of rules."""
