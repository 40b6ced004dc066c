"""Describes changes for the audit log and chains its entries, as pure functions without I/O."""
