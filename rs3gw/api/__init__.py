"""Serves the REST API of the node as a whole: buckets, cluster state, jobs, tasks and settings.

`urls` lists the paths. Other packages have the REST operations for their own subjects, and
`rs3gw.common.rest` is the base of them all.
"""
