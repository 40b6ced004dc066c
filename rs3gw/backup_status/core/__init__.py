"""Decides whether a schedule is valid, and when a backup is due, overdue or expired."""
