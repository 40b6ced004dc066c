"""REST API of the node as a whole: buckets, cluster state, jobs, tasks and settings."""
