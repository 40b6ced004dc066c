"""Carries out the items of the queue. Each `run` takes items of one kind, disk and job."""
