"""Writes log lines and traces, and collects the changes of a request for the audit log.

`request_ids` has the ids that connect these records across nodes, and `log_format` formats the
lines.
"""
