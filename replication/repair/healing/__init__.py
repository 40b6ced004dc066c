"""Runs the jobs and workers that find and replace damaged or missing files of objects.

The work itself waits in the queue of `rs3gw.bodies`. Begin with `healing_jobs`, which runs the
rounds, and `disk_workers`, which carry out the queue's items. `scrub` reads all files to find
damage.
"""
