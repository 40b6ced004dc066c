"""Finds out which of the declared conditions hold now.

Each module named `*_findings` examines one subject, such as disks or backups. `assessment` gathers
their findings into the one list that the overview, the REST API and the metrics show, and
`worker_findings` gives the alerts the same findings inside the worker.
"""
