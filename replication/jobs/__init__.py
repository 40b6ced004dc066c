"""Runs long jobs that can be paused, and that go on after a restart.

A job belongs to one node or to the whole region, and its models are in `replication.models.jobs`.
`job_registers` replicates the parameters and progress of the region's jobs. `controls` starts,
pauses and cancels jobs, and `turns` runs them.
"""
