"""Serves health checks and Prometheus metrics, and reads the states of nodes, links and tasks.

Begin with `health_checks` and `prometheus_metrics`.
"""
