"""Admin pages of rules."""
