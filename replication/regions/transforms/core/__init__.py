"""Pure rewriting of events and policies."""
