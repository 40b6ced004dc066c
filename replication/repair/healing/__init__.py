"""The jobs, workers and reports around the queue of `replication.bodies`."""
