"""Agrees with paired regions on shared accounts and settings, and compares them."""
