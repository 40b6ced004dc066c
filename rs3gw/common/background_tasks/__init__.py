"""Declares background tasks, records their runs, and reports their state to other processes."""
