"""Long-running jobs that can be paused and that survive a restart.

The models are in `replication.models.jobs`. A job belongs to one node or to the whole region.
`registers` replicates the parameters and progress of the region's jobs. `controls` starts, pauses
and cancels jobs, and `turns` runs them.
"""
