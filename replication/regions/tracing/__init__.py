"""Finds out where the copies of one object are, and why a copy is missing.

Begin with `key_trace`. The traces of requests for OpenTelemetry are in `rs3gw.common.logs`.
"""
