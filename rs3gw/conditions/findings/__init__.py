"""Runs the health checks that find out what is wrong with a node or its cluster right now.

A *condition* is a kind of problem, such as a failed disk. `conditions.core.declared` lists them
all. A *finding* reports that a condition holds now, with the details for the operator.

Most modules here check one subject and return its findings, such as `disk_findings` and
`backup_findings`. Two modules gather the findings of all subjects:

- `assessment` builds the list that the web admin's overview page, the REST API and the metrics
  show.
- `worker_findings` builds the list for the alerts, in the node's background process (the worker).
  It runs all the time, so it reads the database only if the answer can have changed.
"""
