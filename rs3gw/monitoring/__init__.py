"""Health checks, metrics, and the states of nodes, links and tasks."""
