"""The jobs, workers and reports around the queue of `rs3gw.bodies`."""
